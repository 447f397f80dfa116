/**
 * COPY with DB. No transaction spans two databases, so the entry node reads the key in one request and writes it in
 * another. Each of them is atomic.
 */
import type { Buffer } from 'node:buffer';
import { readCopyOptions } from '@kvd/redis';
import { isCopyWithDatabase, withoutOwnDatabase } from '../../database/argument-checks.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/database.ts';
import { bytesOfReply, isNothing, numberAt } from '../../database/encoded-replies.ts';
import { REPLY_WITH } from '../../database/executor/internal-commands.ts';
import { run } from '../../database/run-command.ts';
import { callIn, contentsIn, readsOf, transact, writeOf } from './across-databases.ts';

export function withCopyToDatabase(spec: CommandSpec): CommandSpec {
  const { run: _, ...traits } = spec;
  const own = { appliesTo: isCopyWithDatabase, handler: copyToDatabase, alone: true, takesId: true };
  return { ...spec, variant: { ...traits, ...own } };
}

function copyToDatabase(call: Call): void {
  const { services } = call;
  const args = withoutOwnDatabase(call.args, services.database);
  const { database, replaces } = readCopyOptions(args);
  if (database === undefined) return run(call.services.commandTable.resolve(args), derivedCall(call, { args }));
  const inTarget = callIn(call, database);
  const [, from, to] = args as readonly [Buffer, Buffer, Buffer];
  transact(call, { commands: readsOf(call, from), key: from, isReadOnly: true }, (replies) => {
    const contents = contentsIn(call, replies);
    if (contents === undefined && call.request === undefined) return call.reply(0);
    if (contents !== undefined && 'refusal' in contents) return call.reply(contents.refusal);
    // Even if the source is gone, the target may hold the reply of an earlier run.
    const write = contents ? writeOf(inTarget, { command: 'copy', key: to, replaces }, contents) : [REPLY_WITH, to];
    if (write === undefined) return;
    transact(inTarget, { commands: [write], key: to, isReadOnly: false }, ([copied = null]) =>
      call.reply(isNothing(copied) ? 0 : numberAt(bytesOfReply(copied)).value),
    );
  });
}
