/**
 * The commands of an operation. A Buffer takes about 100 bytes of heap however short it is, and a node may receive
 * several long transactions before it can refuse one. So only their first commands are kept as objects.
 */
import { arrayFor, ByteReader, ByteWriter } from './encoding.ts';
import { bytes, type Field, list } from './fields.ts';

type Command = readonly Buffer[];

const DECODED_ARGUMENTS = 16_384;
/** The reader returns views of a Buffer. */
const command = list(bytes as Field<Buffer>);

export const commandList: Field<readonly (readonly Uint8Array[])[]> = {
  ...list(list(bytes)),
  read(reader) {
    const count = reader.count(command.bytesMin);
    const first = arrayFor<Command>(count);
    for (let i = 0, total = 0; i < count; i++) {
      if (total > DECODED_ARGUMENTS) return withEncoded(first.slice(0, i), reader, count - i);
      total += (first[i] = command.read(reader)).length;
    }
    return first;
  },
};

/** Collects commands in the form in which they are received. */
export function compactCommands(commands: Iterable<Command>): readonly Command[] {
  const first: Command[] = [];
  let [total, count] = [0, 0];
  let rest: ByteWriter | undefined;
  for (const each of commands) {
    if (total <= DECODED_ARGUMENTS) first.push(each);
    else command.write((rest ??= new ByteWriter(0)), each);
    total += each.length;
    count++;
  }
  if (rest === undefined) return first;
  return withEncoded(first, new ByteReader(rest.finish(), 'REPLICATION_BAD_RECORD'), count - first.length);
}

/** An array of `first` and the next `count` commands of the reader. Those are checked now, and decoded for each use. */
function withEncoded(first: Command[], reader: ByteReader, count: number): readonly Command[] {
  const offsets = new Uint32Array(count);
  for (let i = 0; i < count; i++) {
    offsets[i] = reader.at;
    command.read(reader);
  }
  const again = new ByteReader(reader.bytes, 'REPLICATION_BAD_RECORD');
  const offsetOf = (name: string | symbol): number | undefined =>
    typeof name === 'string' ? offsets[Number(name) - first.length] : undefined;
  return new Proxy(first, {
    has: (_, name) => name in first || offsetOf(name) !== undefined,
    get(_, name) {
      if (name === 'length') return first.length + count;
      const offset = offsetOf(name);
      if (offset === undefined) return Reflect.get(first, name);
      again.at = offset;
      return command.read(again);
    },
  });
}
