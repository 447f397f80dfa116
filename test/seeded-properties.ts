/** Property tests run with one seed, so that a run can be repeated. `npm run test:full` takes a new one each time. */
import * as fc from 'fast-check';
import { sized } from './size.ts';

fc.configureGlobal(sized({ full: {}, short: { seed: 1 } }));
