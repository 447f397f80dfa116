import { DATA_COMMANDS, type DataCommand, ONE_KEY } from '@kvd/redis';
import type { CommandSpec } from '../../database/database.ts';
import { blockingRead } from '../blocking/blocking-reads.ts';
import { container, family, inKind } from '../spec-builders.ts';
import { withCopyToDatabase } from './copy.ts';

/** The specs of the commands on keys. A database runs them, so they have no handlers. */

/** The commands of @kvd/redis that need more traits in a cluster. */
const TRAITS: readonly (readonly [names: string, add: (spec: CommandSpec) => CommandSpec])[] = [
  ['copy', withCopyToDatabase],
  ['xread xreadgroup', blockingRead],
];

function dataSpec(command: DataCommand): CommandSpec {
  const { name, subcommands, variant, read, operation } = command;
  if (subcommands !== undefined) return container(name, subcommands.map(dataSpec));
  const local = read !== undefined && operation === undefined;
  return { ...command, ...(local && { local }), ...(variant && { variant: dataSpec(variant) }) };
}

const allKeys = family({ flags: ['readonly'], group: 'generic', alone: true, usesAllKeys: true });
const STRING = { ...ONE_KEY, group: 'kvd', categories: ['string'] } as const;
const readsVersions = family({ ...STRING, flags: ['readonly', 'fast'], local: true });
const writesVersions = family({ ...STRING, flags: ['write'] });
const loads = family({ flags: ['admin', 'noscript'], categories: ['clusteradmin'], group: 'kvd', outermost: true });

export const KEY_COMMANDS: readonly CommandSpec[] = [
  ...DATA_COMMANDS.map(dataSpec).map(
    (spec) => TRAITS.find(([names]) => names.split(' ').includes(spec.name))?.[1](spec) ?? spec,
  ),
  allKeys('scan', -2, undefined, { categories: ['keyspace'], alone: 'behind-keys' }),
  allKeys('keys', 2, undefined, { categories: ['dangerous'] }),
  allKeys('dbsize', 1, undefined, { group: 'server', categories: ['keyspace', 'fast'] }),
  allKeys('randomkey', 1),
  readsVersions('kvd.get', 2, undefined, { keyFlags: ['RO', 'access'] }),
  readsVersions('kvd.siblings', 2, undefined, { keyFlags: ['RO'] }),
  writesVersions('kvd.put', -3, undefined, { flags: ['write', 'denyoom'], keyFlags: ['OW', 'update'] }),
  writesVersions('kvd.del', -2, undefined, { keyFlags: ['RM', 'delete'] }),
  container('kvd.load', [
    loads('keys', 4, inKind('alwaysWritable'), { alone: true, flags: ['write', 'denyoom', 'admin', 'noscript'] }),
    loads('plan', 2, inKind('alwaysWritable')),
    loads('siblings', -6, undefined, {
      flags: ['write', 'denyoom', 'noscript'],
      categories: ['string'],
      firstKey: 2,
      lastKey: 2,
      keyFlags: ['OW', 'update'],
    }),
  ]),
];
