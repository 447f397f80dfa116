/** The rows of `--documents`: one path of a JSON document of 1 KB. */
import type { EverydayRequest, Words } from '../work/everyday.ts';
import { rowsOf } from './everyday.ts';
import type { Row } from './rows.ts';

const ITEMS = Array.from({ length: 12 }, (_, i) => ({
  name: `item ${i}`,
  count: i,
  price: i + 0.5,
  note: 'n'.repeat(24),
}));
/** The path that the rows use comes last, so a search for it passes the whole document. */
const DOCUMENT = JSON.stringify({ state: 'new', items: ITEMS, customer: { name: 'n'.repeat(40), city: 'city 0' } });

const order = (i: number): Words[] => [['JSON.SET', `order:${i}`, '$', DOCUMENT]];
let cities = 0;

const REQUESTS = {
  'JSON.GET': {
    load: order,
    send: (draw) => [['JSON.GET', `order:${draw()}`, '$.customer.city']],
    reply: /\["city \d+"\]/,
  },
  'JSON.SET': {
    load: order,
    send: (draw) => [['JSON.SET', `order:${draw()}`, '$.customer.city', `"city ${++cities}"`]],
    reply: /^\+OK/,
  },
} as const satisfies Record<string, EverydayRequest>;

export const DOCUMENT_ROWS: readonly Row[] = rowsOf(REQUESTS);
