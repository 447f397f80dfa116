/** The tests of unit/scripting and unit/functions that do not pass. */
import { type Difference, different, missing, type Reason } from './reasons.ts';

export const STEP_LIMIT = different(
  'A limit on steps ends a long script. There is no `lua-time-limit`, and no `BUSY` reply.',
);

const SETS_LIMITS = missing(
  '`min-replicas-to-write`, and refusing a script or a library for `maxmemory` before it adds data.',
);
const DEBUG = missing('`DEBUG`, `PFDEBUG`, and encoding settings.');

const ofFunctions = (reason: Reason, ...names: readonly string[]): Difference => ({
  unit: 'unit/functions',
  reason,
  tests: names.map((name) => `FUNCTION - ${name}`),
});
const of = (reason: Reason, ...tests: readonly string[]): Difference => ({ unit: 'unit/scripting', reason, tests });

export const SCRIPT_DIFFERENCES: readonly Difference[] = [
  ofFunctions(DEBUG, 'test debug reload different options'),
  ofFunctions(
    STEP_LIMIT,
    'test function kill',
    'test script kill not working on function',
    'test function kill not working on eval',
  ),
  ofFunctions(
    SETS_LIMITS,
    'verify OOM on function load and function restore',
    'verify allow-omm allows running any command',
    'deny oom',
  ),
  // An empty database is within any limit, so the script writes a key that a later test must not find.
  { ...of(SETS_LIMITS, 'Script - disallow write on OOM'), isSkipped: true },
  of(
    SETS_LIMITS,
    'allow-oom shebang flag',
    'not enough good replicas',
    'reject script do not cause a Lua stack leak',
    'Consistent eval error reporting',
  ),
  of(different('A script cannot select another database.'), 'EVAL - SELECT inside Lua should not affect the caller'),
  of(
    different('A script may call a blocking command, which then does not wait.'),
    ...['blpop', 'brpop', 'brpoplpush', 'blmove', 'bzpopmin', 'bzpopmax'].map(
      (name) => `EVAL - Scripts can't run ${name} command`,
    ),
    "EVAL - Scripts can't run XREAD and XREADGROUP with BLOCK option",
  ),
  of(
    missing('Redis replication.'),
    'SPOP: We can call scripts rewriting client->argv from Lua',
    "MGET: mget shouldn't be propagated in Lua",
    'EXPIRE: We can call scripts rewriting client->argv from Lua',
    'INCRBYFLOAT: We can call scripts expanding client->argv from Lua',
  ),
  of(
    STEP_LIMIT,
    'Timedout read-only scripts can be killed by SCRIPT KILL',
    'Timedout read-only scripts can be killed by SCRIPT KILL even when use pcall',
    'Timedout script does not cause a false dead client',
    'Timedout script link is still usable after Lua returns',
  ),
  of(
    DEBUG,
    ...['big number', 'map', 'set', 'double', 'null', 'verbatim', 'true', 'false'].flatMap((kind) =>
      ['2/2', '2/3', '3/2', '3/3'].map((protocols) => `test RESP${protocols} ${kind} protocol parsing`),
    ),
    'test resp3 attribute protocol parsing',
    'Script block the time during execution',
    'Script delete the expired key',
  ),
];
