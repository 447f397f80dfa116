# Three nodes on one machine. Build the image from the Containerfile first, and put PASSWORD and PEER_SECRET (at least
# 16 characters) into .env beside this file.
name: kvd

x-environment: &environment
  KVD_INITIAL_MEMBERS: kvd-1=kvd-1:7379,kvd-2=kvd-2:7379,kvd-3=kvd-3:7379
  KVD_SENTINEL_PORT: 26379
  KVD_REQUIREPASS: ${PASSWORD:?set PASSWORD in .env}
  KVD_PEER_SECRET: ${PEER_SECRET:?set PEER_SECRET in .env}
  KVCTL_PASSWORD: ${PASSWORD}

x-node: &node
  image: kvd:0.7.0
  pull_policy: never
  environment: *environment
  init: true
  # Unlike on-failure, this also starts the nodes after a reboot.
  restart: unless-stopped
  stop_grace_period: 30s
  # kvd takes 80 % of this as its memory budget.
  mem_limit: 1g
  ulimits:
    nofile: 65536
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test:
      [
        CMD,
        node,
        -e,
        "fetch('http://' + process.env.HOSTNAME + ':27379/readyz').then((r) => process.exit(r.ok ? 0 : 1))",
      ]
    interval: 10s
    start_period: 30s

# The markers are on a volume of their own, so that they survive the loss of a data volume. /tmp is no tmpfs,
# because "kvctl import --follow" stores a whole snapshot there.
services:
  kvd-1:
    <<: *node
    hostname: kvd-1
    command: [kvd, start, --id, kvd-1, --cluster-state-file, /var/lib/kvd-state/kvd-1]
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:27379:27379"]
    volumes: ["data-1:/var/lib/kvd", "state:/var/lib/kvd-state", "tmp-1:/tmp", "backups:/var/backups/kvd"]
  kvd-2:
    <<: *node
    hostname: kvd-2
    command: [kvd, start, --id, kvd-2, --cluster-state-file, /var/lib/kvd-state/kvd-2]
    ports: ["127.0.0.1:7380:7379", "127.0.0.1:27380:27379"]
    volumes: ["data-2:/var/lib/kvd", "state:/var/lib/kvd-state", "tmp-2:/tmp", "backups:/var/backups/kvd"]
  kvd-3:
    <<: *node
    hostname: kvd-3
    command: [kvd, start, --id, kvd-3, --cluster-state-file, /var/lib/kvd-state/kvd-3]
    ports: ["127.0.0.1:7381:7379", "127.0.0.1:27381:27379"]
    volumes: ["data-3:/var/lib/kvd", "state:/var/lib/kvd-state", "tmp-3:/tmp", "backups:/var/backups/kvd"]

volumes:
  data-1:
  data-2:
  data-3:
  state:
  tmp-1:
  tmp-2:
  tmp-3:
  backups:
