/** Runs JSON commands on documents in a Map. */
import { Refused } from '../../src/errors.ts';
import { JSON_COMMANDS } from '../../src/json/json.ts';
import { inProtocol } from '../../src/resp/value.ts';

function plain(reply) {
  if (Array.isArray(reply)) return reply.map(plain);
  return Buffer.isBuffer(reply) ? String(reply) : (reply?.text ?? reply?.value ?? reply);
}

/** Returns a function that runs a command, without `JSON.` and its key, on this document. An error is its reply. */
export function documentOf(text, { protocol = 2, valueBytesMax = 2 ** 23 } = {}) {
  const stored = new Map();
  const store = {
    valueBytesMax,
    typeOf: (key) => (stored.has(String(key)) ? 'json' : undefined),
    documentOf: (key) => stored.get(String(key)),
    setDocument: (key, bytes) => stored.set(String(key), bytes),
    delete: (key) => stored.delete(String(key)),
  };
  const run = (name, ...rest) => {
    const command = JSON_COMMANDS.find((each) => each.name === `json.${name.toLowerCase()}`);
    try {
      return plain(
        inProtocol(
          command.run(
            store,
            [name, 'k', ...rest].map((each) => (Buffer.isBuffer(each) ? each : Buffer.from(String(each)))),
          ),
          protocol,
        ),
      );
    } catch (error) {
      if (error instanceof Refused) return error.message;
      throw error;
    }
  };
  run('SET', '$', text);
  return run;
}
