/** JSON documents: the command table. document.ts describes how the commands work. */
import { type DataCommand, noElements, type Run, runFamily, withSubcommands } from '../command.ts';
import { arrappend, arrinsert, arrpop, arrtrim, calculating, strappend, toggle } from './changes.ts';
import { get, mget } from './get.ts';
import { add, multiply, raise } from './numbers.ts';
import { arrindex, arrlen, memory, objkeys, objlen, resp, strlen, type } from './reads.ts';
import { JsonRequest, type JsonRun } from './request.ts';
import { clear, del, merge, mset, set } from './writes.ts';

function metered(run: JsonRun): Run {
  return (store, args) => run(new JsonRequest(store), args);
}

const DOCUMENT = { group: 'json', elementsOf: noElements } as const;
const reads = runFamily({ ...DOCUMENT, flags: ['readonly'], keyFlags: ['RO', 'access'] });
const changes = runFamily({ ...DOCUMENT, flags: ['write'], keyFlags: ['RW', 'access', 'update'] });
const adds = runFamily({ ...DOCUMENT, flags: ['write', 'denyoom'], keyFlags: ['RW', 'access', 'update'] });

export const JSON_COMMANDS: readonly DataCommand[] = [
  reads('json.get', -2, metered(get)),
  reads('json.mget', -3, metered(mget), { lastKey: -2 }),
  reads('json.type', -2, metered(type)),
  reads('json.strlen', -2, metered(strlen)),
  reads('json.arrlen', -2, metered(arrlen)),
  reads('json.arrindex', -4, metered(arrindex)),
  reads('json.objlen', -2, metered(objlen)),
  reads('json.objkeys', -2, metered(objkeys)),
  reads('json.resp', -2, metered(resp)),
  withSubcommands('json.debug', [reads('memory', -3, metered(memory), { firstKey: 2, lastKey: 2 })]),
  adds('json.set', -4, metered(set)),
  adds('json.mset', -4, metered(mset), { lastKey: -1, keyStep: 3 }),
  adds('json.merge', -4, metered(merge)),
  adds('json.strappend', -3, metered(strappend)),
  adds('json.arrappend', -4, metered(arrappend)),
  adds('json.arrinsert', -5, metered(arrinsert)),
  changes('json.del', -2, metered(del)),
  changes('json.forget', -2, metered(del)),
  changes('json.clear', -2, metered(clear)),
  changes('json.toggle', 3, metered(toggle)),
  changes('json.numincrby', 4, metered(calculating(add))),
  changes('json.nummultby', 4, metered(calculating(multiply))),
  changes('json.numpowby', 4, metered(calculating(raise))),
  changes('json.arrpop', -2, metered(arrpop)),
  changes('json.arrtrim', 5, metered(arrtrim)),
];
