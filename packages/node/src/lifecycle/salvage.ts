/**
 * Recovers from an engine directory that is refused because of corruption. If other nodes hold the data too, the node does
 * not wait for an operator:
 *
 *   refused ─► the directory is moved aside, to `engine.refused-<milliseconds since 1970>`, and stays there
 *           ─► what can be read of it is written into a new engine: records, hints, and who this node is
 *           ─► all copies are missing, as with an emptied directory, and are rebuilt from the others
 *
 * Records and hints can be merged with any other state, however old they are; other nodes have the newer ones that were
 * lost. Everything else describes data that may be gone, so it is rebuilt: tenures, key counts and the state of the
 * copies.
 *
 * An empty file beside it, `engine.refused-<milliseconds since 1970>.unfinished`, says that this is not done yet: the next start begins with it.
 *
 * If no other node has the data, whatever is unreadable is lost by this procedure. There it never runs at a start; an
 * operator runs it (`kvd db repair`).
 */
import { Buffer } from 'node:buffer';
import {
  type Engine,
  inspect,
  LsmError,
  NodeFileSystem,
  NodeRandom,
  type SalvageReport,
  salvageInto,
  WriteBatch,
} from '@kvd/lsm';
import { databaseOfAddress, FAMILY, LOCAL_SLOT, localKey, parseHintKey, slotOfAddress } from '@kvd/replication';
import { noteTakenOver } from '../cluster/replicas/replica-states.ts';
import { countAnew } from '../always-writable/maintenance/scrub/recount.ts';
import { DatabasesInUse } from '../always-writable/replica/records/databases-in-use.ts';
import { checkFormat, type DataDirectory } from '../cluster/directory/directory-format.ts';
import { HintStore, recordOfHint } from '../always-writable/replica/hint-store.ts';
import { beginAsEmptied } from '../cluster/directory/local-state.ts';
import { openNodeEngine } from '../cluster/directory/node-engine.ts';
import { MERGE_OPERATOR } from '../always-writable/replica/records/slot-sums.ts';
import type { Random } from '../runtime/runtime.ts';
import { PLACE_BYTES } from '../always-writable/replica/records/known-address.ts';
import { readableNames } from '../runtime/files.ts';
import { engineFilesIn } from '../runtime/files.ts';

const PREFIX = 'engine.refused-';
const UNFINISHED = '.unfinished';

/** What the node knows of itself and of others, whatever data it holds, and the long writes that it has to finish. */
const KEPT = ['identity', 'ring', 'boot', 'keyspaces', 'lease', 'member/', 'unapplied/'].map((name) =>
  localKey(FAMILY.nodeState, Buffer.from(name)),
);

/** The name of a directory that was moved aside, or was to be, and is not taken over yet. */
export function unfinishedRefusal({ fileSystem, path }: DataDirectory): string | undefined {
  // The engine reports a directory that is missing or unreadable.
  const mark = readableNames(fileSystem, path).find((name) => name.startsWith(PREFIX) && name.endsWith(UNFINISHED));
  return mark?.slice(0, -UNFINISHED.length);
}

/** From now on every start begins with `takeOver`. Answers the name that the directory will have. */
export function refuse({ fileSystem, path }: DataDirectory, wallMs: number): string {
  const name = `${PREFIX}${Math.trunc(wallMs)}`;
  fileSystem.open(`${path}/${name}${UNFINISHED}`, 'create').close();
  fileSystem.syncDirectory(path);
  return name;
}

/**
 * Moves the engine's directory aside, unless that is already done, and fills the new engine that `open` creates. After
 * a disk read error, which may be transient, it starts over as long as `mayPass` resolves to true. `refuseStopped` is
 * called for each entry, and throws if the node must stop.
 */
export async function takeOver(
  name: string,
  { fileSystem, path }: DataDirectory,
  random: Random,
  open: () => Promise<Engine>,
  mayPass: () => Promise<boolean> = async () => false,
  refuseStopped: () => void = () => {},
): Promise<{ readonly engine: Engine; readonly report: SalvageReport }> {
  const aside = `${path}/${name}`;
  const place = `${path}/engine`;
  if (!fileSystem.readdir(path).includes(name)) {
    fileSystem.rename(place, aside);
    fileSystem.syncDirectory(path);
  }
  const fill = async (): Promise<{ readonly engine: Engine; readonly report: SalvageReport }> => {
    // Remove what an earlier attempt left behind.
    fileSystem.mkdir(place);
    for (const path of engineFilesIn(fileSystem, place)) fileSystem.unlink(path);
    const made = await open();
    const take = taking(made, refuseStopped);
    const options = { fileSystem, random, mergeOperatorName: MERGE_OPERATOR };
    const report = await salvageInto(made, aside, take, options).catch((error) => {
      // An exception from `refuseStopped` comes back as a read error, so throw it again.
      refuseStopped();
      throw error;
    });
    return { engine: made, report };
  };
  let { engine, report } = await fill();
  while (report.losses.some(({ error }) => error.code === 'LSM_IO') && (await mayPass())) {
    await engine.close();
    ({ engine, report } = await fill());
  }
  await engine.write(noteTakenOver(new WriteBatch()));
  await beginAsEmptied(engine, countAnew(new WriteBatch()));
  fileSystem.unlink(`${aside}${UNFINISHED}`);
  fileSystem.syncDirectory(path);
  return { engine, report };
}

export interface SalvagedNode {
  readonly report: SalvageReport;
  /** Where the old files are. */
  readonly aside: string;
}

/**
 * For an operator, while the node is stopped. The next start goes on with what is not finished. Rejects with
 * NODE_NEWER_FORMAT, LSM_LOCKED, LSM_INCOMPATIBLE_FORMAT, LSM_IO, LSM_NO_SPACE.
 */
export async function salvageNode(path: string, wallMs: number): Promise<SalvagedNode> {
  const directory = { fileSystem: new NodeFileSystem(), path };
  checkFormat(directory);
  await inspect(`${path}/engine`).catch((error: unknown) => {
    // Corrupt or unreadable data is expected: that is what salvage is for.
    const isExpected = error instanceof LsmError && ['LSM_CORRUPTION', 'LSM_IO'].includes(error.code);
    if (!isExpected) throw error;
  });
  const name = unfinishedRefusal(directory) ?? refuse(directory, wallMs);
  const open = (): Promise<Engine> => openNodeEngine(directory, { mergeOperatorName: MERGE_OPERATOR });
  const { engine, report } = await takeOver(name, directory, new NodeRandom(), open);
  await engine.close();
  return { report, aside: `${path}/${name}` };
}

function taking(engine: Engine, refuseStopped: () => void): (key: Buffer, value: Buffer, batch: WriteBatch) => void {
  const databases = new DatabasesInUse();
  // The ids of salvaged hints are lower than any that this node has issued or will issue.
  const hints = new HintStore({ engine, databases, generations: { generationOf: () => 0 }, firstId: 0 });
  return (key, value, batch) => {
    refuseStopped();
    if (slotOfAddress(key) === LOCAL_SLOT) {
      if (KEPT.some((kept) => key.subarray(0, kept.length).equals(kept))) batch.put(key, value);
    } else if (key[PLACE_BYTES] === FAMILY.records) {
      databases.use(databaseOfAddress(key), batch);
      batch.put(key, value);
    } else if (key[PLACE_BYTES] === FAMILY.hints) {
      const { address, target } = parseHintKey(key);
      hints.put(batch, target, address, recordOfHint(value));
    }
  };
}
