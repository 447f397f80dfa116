/** The flags that choose a database's kind, for `kvctl database set` and `kvctl import`. */
import { type Command, Option } from '../../command-line.ts';

/** `subject` begins the help of each flag. */
export function addLayoutFlags(command: Command, subject: string): Command {
  const alwaysWritable = ['alwaysWritable', 'spread'];
  return command
    .addOption(
      new Option('--consistent', `${subject} consistent: strictly serializable, and needs a majority`).conflicts([
        'singleSlot',
        ...alwaysWritable,
      ]),
    )
    .option('--always-writable', `${subject} always writable, as every database is at first`)
    .option('--spread', 'the same as --always-writable')
    .addOption(
      new Option('--single-slot', `${subject} always writable, with all keys in one slot`).conflicts(alwaysWritable),
    );
}
