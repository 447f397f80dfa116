/** Opens the engine in a node's data directory, and marks the directory with the format of this release. */
import { Engine, type EngineDependencies, type EngineOptions } from '@kvd/lsm';
import { FEATURE_NODE_FORMAT_3, FEATURE_NODE_FORMAT_4, FEATURE_NODE_FORMAT_6, withFeatures } from '@kvd/lsm/internal';
import { type DataDirectory, FORMAT_FILE, recordFormat } from './directory-format.ts';

/** Enough for the header of a record with a deadline and seven actors. */
const RECORD_HEAD_BYTES = 128;

/** The caller must have called `checkFormat`. Rejects as `Engine.open` does. */
export async function openNodeEngine(
  directory: DataDirectory,
  options: EngineOptions,
  dependencies: Partial<EngineDependencies> = {},
): Promise<Engine> {
  const { fileSystem, path } = directory;
  const marked = withFeatures(
    { blobHeadBytes: RECORD_HEAD_BYTES, ...options },
    FEATURE_NODE_FORMAT_3 | FEATURE_NODE_FORMAT_4 | FEATURE_NODE_FORMAT_6,
  );
  const engine = await Engine.open(`${path}/engine`, marked, { ...dependencies, fileSystem });
  const record = (): void => {
    try {
      recordFormat(directory);
    } catch (error) {
      // The feature bit already protects the data, so the node can serve without the file.
      dependencies.log?.(`${path}/${FORMAT_FILE} could not be written; the next start tries again`, 'warning', error);
    }
  };
  // On a full disk the engine sets its feature bit only when it resumes writing.
  if (engine.state === 'full') engine.events.subscribe(({ type }) => type === 'resumption' && record());
  else record();
  return engine;
}
