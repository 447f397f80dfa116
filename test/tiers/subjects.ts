/**
 * Which of the long test files cover which sources. Each rule has a pattern for the paths of sources, and one for the
 * paths of tests. choice.test.ts checks that every source and every long test has a rule.
 */
export const SUBJECTS: readonly (readonly [sources: RegExp, tests: RegExp])[] = [
  [/^packages\/lsm\//, /^packages\/(lsm|level)\/|lost-writes|cold-ranges|mutants\/caught/],
  [/^packages\/level\//, /^packages\/level\//],
  [/^packages\/ring\//, /^packages\/ring\/|ring-changes|many-members|datacenters/],
  [/^packages\/client\//, /client-module|cart-service/],
  [/^packages\/embedded\/|node-controls|embedding/, /embedded/],

  [
    /replication\/src\/raft|consistent\/(group|log|host)\//,
    /scenarios\/consistent\/(disks|failover|full|members)|consistent-/,
  ],
  [/consistent\/(transactions|reads)\//, /two-phase-commit|across-shards|one-moment|serializability|shard-operations/],
  [/consistent\/(pages|store)\//, /paged-differential|commands-across-shards|lexical-ranges/],
  [/node\/src\/consistent\/((leader|commands)\/)?[^/]+$/, /consistent\/(large-requests|failover)|consistent-|ledger/],

  [/^packages\/replication\/src\/(?!raft)/, /partition|lost-|standstill|counters|crash-at-each|checkers|regressions/],
  [/datacenter/, /datacenters/],
  [
    /always-writable\/(quorum|retries|requests|driver)\/|cluster\/driver\//,
    /lost-coordinator|slow-member|standstill|node-death|partition|scan-reader/,
  ],
  [/always-writable\/replica\//, /collection|large-values|long-names|counters|commands\/queues|regressions/],
  [/always-writable\/maintenance\//, /deletes|deleted-collections|bootstrap|copies|bulk-load|throttle|flush/],
  [
    /node\/src\/cluster\//,
    /ring-changes|elastic|one-becomes-three|moved-member|old-directories|cluster-state|copied-directories|weaker-member/,
  ],
  [/node\/src\/peers\//, /fault-proxy|slow-member|busy-machines|upgrade|tls/],
  [/cluster\/(keyspaces|databases)\/|key-formats\//, /flush|commands\/move|staged-renames/],
  [/\/eviction\//, /uneven-caches|cache-commands|import-into-cache/],
  [/node\/src\/resources\/|long-work/, /bystanders|busy-node|greedy-requests|large-requests|why-slow/],
  [/node\/src\/(clients|sessions)\/|redis\/src\/resp\//, /clients|crowds|libraries|direct-ports|subscribers/],
  [/node\/src\/(admin|stats)\/|commands\/server\//, /redis-tools|readiness|why-slow|[-/]info/],
  [
    /node\/src\/(lifecycle|runtime|settings|warm-up)\/|node\/src\/[^/]+$/,
    /node\.slow|refused-starts|readiness|warm-up|cores|tls|upgrade/,
  ],

  [/node\/src\/(commands|database)\/|redis\/src\//, /differential(-redis-8)?\.|newer-commands|applications\.test/],
  [/commands\/docs\./, /command-docs/],
  [/always-writable\/commands\//, /large-collections|request-ids|staged-renames|dump-restore|greedy-requests/],
  [/commands\/access\/|database\/rights\//, /\/acl|password-change/],
  [/messaging\/|pubsub\/|messages\/|blocking\//, /messaging|notifications|tracking|subscribers|commands\/queues/],
  [/sentinel/, /sentinel/],
  [/scripts\/|redis\/src\/lua\//, /scripts|functions-transfer|applications\.test/],
  [/streams\//, /streams|acked-trims/],
  [/json/, /json-clients|import-documents/],
  [/rdb|dump/, /dump-restore|export-rdb|\/import/],

  [/history|change-positions|changes\.ts/, /integration\/history/],
  [/backup|restore/, /backup|restore|integration\/tools\/|kept-flushes/],
  [/cli\/src\/kvctl\/transfer\//, /\/import|export-rdb|-transfer|loader|bulk-load|moving-in/],
  [/cli\/(src\/console|web)\//, /integration\/console\//],
  [/cli\/src\/scaling\//, /autoscale/],
  [/cli\/src\/kvd\/db\//, /kvd\/db\//],
  [/cli\/src\/(kvd\/|bin\/|settings\/|[^/]+$)/, /\/dev|redis-conf|refused-starts|packed|cores/],
  [/cli\/src\/kvctl\/(?!backup|restore|transfer)/, /operations|tasks|documentation/],

  [/^docs\/|README\.md$/, /documentation/],
  [/^test\/simulation\/(?!scenarios|regressions)/, /simulation\/(checkers|schedule)|regressions/],
  [/^test\/simulation\/regressions\//, /regressions/],
  [/^test\/mutants\//, /mutants\/caught/],
];
