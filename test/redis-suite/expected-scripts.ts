/** The tests of unit/scripting that do not pass. */
import { type Difference, different, missing, type Reason } from './reasons.ts';

export const FUNCTIONS = missing('Functions: `FUNCTION LOAD`, `FCALL`.');
export const STEP_LIMIT = different(
  'A limit on steps ends a long script. There is no `lua-time-limit`, and no `BUSY` reply.',
);

const of = (reason: Reason, ...tests: readonly string[]): Difference => ({ unit: 'unit/scripting', reason, tests });

export const SCRIPT_DIFFERENCES: readonly Difference[] = [
  of(FUNCTIONS, 'The same tests through FUNCTION LOAD and FCALL'),
  of(
    missing('The test sets `maxmemory` or `min-replicas-to-write`.'),
    'Script - disallow write on OOM',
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
    missing('`DEBUG`, `PFDEBUG`, and encoding settings.'),
    ...['big number', 'map', 'set', 'double', 'null', 'verbatim', 'true', 'false'].flatMap((kind) =>
      ['2/2', '2/3', '3/2', '3/3'].map((protocols) => `test RESP${protocols} ${kind} protocol parsing`),
    ),
    'test resp3 attribute protocol parsing',
    'Script block the time during execution',
    'Script delete the expired key',
  ),
];
