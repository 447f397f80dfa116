/** Runs one command on a key behind KVD.EXPLAIN. */
import { bytesOf, preview, PREVIEW_BYTES, shown } from '../byte-text.ts';
import { replyText } from '../kvctl/commands/explain.ts';
import type { Call } from './call.ts';

export async function trace({ connection, input }: Call) {
  const args = [...input.text('args', '').matchAll(/"([^"]*)"(?!\S)|\S+/g)].map(([word, quoted]) =>
    bytesOf(quoted ?? word),
  );
  const key = input.bytes('key');
  const explanation = await connection.kvd.explain(input.text('command').trim(), key, ...args);
  // The client decodes each request's key as UTF-8.
  const requests = explanation.requests.map((request) => {
    const bytes = [key, ...args].find((each) => String(each) === request.key);
    return bytes === undefined ? request : { ...request, key: shown(bytes) };
  });
  const reply = replyText(explanation.reply, preview);
  return {
    ...explanation,
    requests,
    reply: reply.length > PREVIEW_BYTES ? `${reply.slice(0, PREVIEW_BYTES)}…` : reply,
  };
}
