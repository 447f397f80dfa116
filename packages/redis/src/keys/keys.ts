/** DEL UNLINK EXISTS TOUCH TYPE. */
import { nameOfType } from '../rdb/rdb-format.ts';
import { simple } from '../resp/value.ts';
import { type DataCommand, noElements, type Read, readFamily, type Run, runFamily } from '../command.ts';

const del: Run = (store, args) => args.slice(1).filter((key) => store.delete(key)).length;

export const exists: Read = (reader, args) => args.slice(1).filter((key) => reader.find(key) !== undefined).length;

const type: Read = (reader, args) => {
  const found = reader.find(args[1] as Buffer);
  return simple(found === undefined ? 'none' : nameOfType(found.type));
};

const KEYS = { lastKey: -1, group: 'generic', needsNoValue: true } as const;
const reads = readFamily({ ...KEYS, flags: ['readonly', 'fast'], keyFlags: ['RO'] });
const deletes = runFamily({ ...KEYS, flags: ['write'], keyFlags: ['RM', 'delete'], elementsOf: noElements });

export const KEY_COMMANDS: readonly DataCommand[] = [
  deletes('del', -2, del),
  deletes('unlink', -2, del, { flags: ['write', 'fast'] }),
  reads('exists', -2, exists),
  reads('touch', -2, exists),
  reads('type', 2, type, { lastKey: 1 }),
];
