/**
 * COPY with DB. No transaction spans two databases, so the entry node reads the key in one request and writes it in
 * another. Each of them is atomic.
 */
import { Buffer } from 'node:buffer';
import { type Command, readCopyOptions, spells, unlessRefused } from '@kvd/redis';
import { type Call, type CommandSpec, derivedCall } from '../../database/command-spec.ts';
import { resolve, run } from '../../database/command-table.ts';
import { COPY_TO } from '../../database/executor/internal-commands.ts';
import { ABSTTL, callIn, contentsIn, readsOf, transact } from './across-databases.ts';

const REPLACE = Buffer.from('replace');

export function withCopyToDatabase(spec: CommandSpec): CommandSpec {
  const { run: _, ...traits } = spec;
  return { ...spec, variant: { ...traits, appliesTo: isCopyWithDatabase, handler: copyToDatabase, alone: true } };
}

/** The database that a valid COPY names. */
function targetOf(args: Command): number | undefined {
  return spells(args[0] as Buffer, 'copy') ? unlessRefused(() => readCopyOptions(args).database) : undefined;
}

export function isCopyWithDatabase(args: Command): boolean {
  return targetOf(args) !== undefined;
}

/** Turns a COPY that names the selected database into a plain one. Returns any other command as it is. */
export function withoutOwnDatabase(args: Command, selected: number): Command {
  if (targetOf(args) !== selected) return args;
  return [...args.slice(0, 3), ...(readCopyOptions(args).replaces ? [REPLACE] : [])];
}

function copyToDatabase(call: Call): void {
  const { services } = call;
  const args = withoutOwnDatabase(call.args, services.database);
  const { database, replaces } = readCopyOptions(args);
  if (database === undefined) return run(resolve(args), derivedCall(call, { args }));
  const inTarget = callIn(call, database);
  const [, from, to] = args as readonly [Buffer, Buffer, Buffer];
  transact(call, { commands: readsOf(from), key: from, isReadOnly: true }, (replies) => {
    const contents = contentsIn(replies);
    if (contents === undefined) return call.reply(0);
    const write = [COPY_TO, to, contents.deadline, contents.payload, ABSTTL, ...(replaces ? [REPLACE] : [])];
    transact(inTarget, { commands: [write], key: to, isReadOnly: false }, ([copied = null]) => call.reply(copied));
  });
}
