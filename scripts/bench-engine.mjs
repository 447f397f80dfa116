// npm run bench:engine: compares @kvd/lsm with LevelDB, LMDB, RocksDB and SQLite.
import { runSource } from './prepare.mjs';

runSource('benchmarks/engine/main.ts', process.argv.slice(2));
