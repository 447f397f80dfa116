/** What other kvd packages need from this one. Any release may change or remove these exports. */
export { addPlainHash } from './anti-entropy/record-hash.ts';
export { PlainRecord } from './plain-record.ts';
