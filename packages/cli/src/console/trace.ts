/** Runs one command on a key behind KVD.EXPLAIN. */
import { replyText } from '../kvctl/commands/explain.ts';
import { bytesOf, preview, PREVIEW_BYTES } from './byte-text.ts';
import type { Call } from './call.ts';

export async function trace({ connection, input }: Call) {
  const args = [...input.text('args', '').matchAll(/"([^"]*)"(?!\S)|\S+/g)].map(([word, quoted]) =>
    bytesOf(quoted ?? word),
  );
  const explanation = await connection.kvd.explain(input.text('command').trim(), input.bytes('key'), ...args);
  const reply = replyText(explanation.reply, preview);
  return { ...explanation, reply: reply.length > PREVIEW_BYTES ? `${reply.slice(0, PREVIEW_BYTES)}…` : reply };
}
