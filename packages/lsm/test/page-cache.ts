/** A model of the operating system's page cache, over a file system in memory. */
const PAGE_BYTES = 4096;
Error.stackTraceLimit = 40;

/**
 * From now on, the tables and blob files that are opened have no page in the cache, unless they are written later. A
 * failed try starts an asynchronous read. `blocking` has the stack of each synchronous read that has missed the cache.
 */
export function emptyPageCache(fileSystem, { directory = '', delay = (done) => done() } = {}) {
  const open = fileSystem.open.bind(fileSystem);
  const [cached, written] = [new Set(), new Set()];
  const reads = { blocking: [], inBackground: 0, tries: 0, drop: () => cached.clear() };
  fileSystem.open = (path, mode) => {
    const file = open(path, mode);
    if (mode === 'create') written.add(path.replace('kvd-unfinished-', ''));
    if (!/\.(sst|blob)$/.test(path) || !path.startsWith(directory) || written.has(path)) return file;
    const missing = (position, length) => {
      const pages = [];
      for (let at = position - (position % PAGE_BYTES); at < position + length; at += PAGE_BYTES)
        if (!cached.has(`${path} ${at}`)) pages.push(`${path} ${at}`);
      return pages;
    };
    const cache = (position, length) => missing(position, length).map((page) => cached.add(page)).length > 0;
    const [read, readAsync] = [file.read.bind(file), file.readAsync.bind(file)];
    const load = (target, position, done) =>
      readAsync(target, position, (error, count) =>
        delay(() => {
          if (cache(position, count)) reads.inBackground++;
          done(error, count);
        }),
      );
    file.read = (target, position) => {
      if (cache(position, target.length)) reads.blocking.push(new Error().stack);
      return read(target, position);
    };
    file.tryRead = (target, position) => {
      reads.tries++;
      if (missing(position, target.length).length === 0) return read(target, position);
      load(Buffer.alloc(target.length), position, () => {});
      return undefined;
    };
    file.readAsync = load;
    return file;
  };
  return reads;
}
