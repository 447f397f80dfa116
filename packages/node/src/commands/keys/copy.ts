/**
 * COPY with DB. No transaction spans two databases, so the entry node reads the key in one request and writes it in
 * another. Each of them is atomic.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, readCopyOptions, Refused, type RespValue, spells, unlessRefused } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { isConsistent } from '../../keyspaces/database-layout.ts';
import { type Call, type CommandSpec, derivedCall } from '../command-spec.ts';
import { resolve, run } from '../command-table.ts';
import { bulkStrings, bytesOfReply, isNothing, numberAt } from '../common/encoded-replies.ts';
import { FEATURES, requireFeature } from '../compat/features.ts';
import { NOT_WATCHED, runAtLeader } from '../consistent/requests.ts';
import { type CommandsThere, runThere } from '../execution/at-coordinator.ts';
import { COPY_TO } from '../execution/internal-commands.ts';

const DUMP = Buffer.from('dump');
const PEXPIRETIME = Buffer.from('pexpiretime');
const ABSTTL = Buffer.from('absttl');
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
  if (database < 0 || database >= DATABASES) throw new Refused('ERR DB index is out of range');
  requireFeature(services, FEATURES.copyToDatabase);
  const [, from, to] = args as readonly [Buffer, Buffer, Buffer];
  const reads = [DUMP, PEXPIRETIME].map((name) => [name, from]);
  transact(call, { commands: reads, keys: [from], isReadOnly: true }, ([dumped = null, expiry = null]) => {
    if (isNothing(dumped)) return call.reply(0);
    const deadline = Buffer.from(String(Math.max(0, numberAt(bytesOfReply(expiry)).value)));
    const write = [COPY_TO, to, deadline, ...bulkStrings(bytesOfReply(dumped)), ABSTTL, ...(replaces ? [REPLACE] : [])];
    const inTarget = derivedCall(call, { services: services.inDatabase(database) });
    transact(inTarget, { commands: [write], keys: [to], isReadOnly: false }, ([copied = null]) => call.reply(copied));
  });
}

/** Runs one transaction in a database of any kind. The client gets the first error. */
function transact(call: Call, request: CommandsThere, succeeded: (replies: readonly RespValue[]) => void): void {
  const done = (replies: readonly RespValue[] = []): void => {
    const error = replies.find((reply) => errorOf(reply) !== undefined);
    if (error === undefined) succeeded(replies);
    else call.reply(error);
  };
  const { commands, isReadOnly } = request;
  if (isConsistent(call.services)) runAtLeader({ commands, isReadOnly, watched: NOT_WATCHED, call, done });
  else runThere(call, request, done);
}
