/** Users, logins and MONITOR, as a client sees them over a network in memory. */
import { readFileSync } from 'node:fs';
import { beforeEach, describe, expect, test } from 'vitest';
import { RespServer } from '../../src/clients/server.ts';
import { CATEGORIES, categoriesOf, counterpartOf } from '../../src/database/rights/rule-names.ts';
import { BURST, REFILL_MS } from '../../src/sessions/login-limit.ts';
import { PUSHED_BYTES_MAX, STALL_LOOK_MS } from '../../src/settings/client-limits.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { MemoryNetwork } from '../fakes/memory-network.ts';
import { MemoryServices } from '../fakes/memory-services.ts';

let services: MemoryServices;
let network: MemoryNetwork;
let admin: Client;
let logged: string[];

class Client {
  received = '';
  isClosed = false;

  constructor(login = '', host = 'client') {
    const handlers = {
      data: (chunk) => (this.received += chunk.toString('latin1')),
      closed: () => (this.isClosed = true),
    };
    this.socket = network.host(host).connect({ host: '127.0.0.1', port: 7379 }, handlers);
    if (login !== '') expect(this.ask(`AUTH ${login}`)).toBe('+OK');
  }

  /** Sends the lines as one pipeline. Returns the replies, with spaces for line ends. */
  ask(...lines) {
    this.socket.write(Buffer.from(lines.map((line) => `${line}\r\n`).join(''), 'latin1'));
    services.time.advance(5);
    const { received } = this;
    this.received = '';
    return received.replaceAll('\r\n', ' ').trim();
  }
}

function userWith(rules) {
  expect(admin.ask(`ACL SETUSER app reset on >pw ${rules}`)).toBe('+OK');
  return new Client('app pw');
}

beforeEach(async () => {
  services = new MemoryServices({ config: { requirepass: 'sesame' } });
  network = new MemoryNetwork(services.time);
  logged = [];
  const log = (_, event, fields) => logged.push(`${event} ${JSON.stringify(fields)}`);
  Object.assign(services.runtime, { network: network.host('127.0.0.1'), log });
  const started = new RespServer(services).start();
  services.time.advance(1);
  await started;
  admin = new Client('sesame', 'admin');
});

describe('permissions', () => {
  const specs = COMMAND_TABLE.specs.flatMap((spec) =>
    spec.subcommands === undefined
      ? [[spec.name, spec]]
      : spec.subcommands.map((sub) => [`${spec.name}|${sub.name}`, sub]),
  );

  test.each(CATEGORIES.filter((category) => specs.some(([, spec]) => categoriesOf(spec).includes(category))))(
    'a user without @%s is refused its commands and kvd’s equivalents of them, and no other',
    (category) => {
      const client = userWith(`~* &* +@all -@${category}`);
      for (const [name, spec] of specs.filter(([, { flags }]) => !flags.includes('no_auth'))) {
        const words = name.split('|');
        const line = [...words, ...Array(Math.max(0, Math.abs(spec.arity) - words.length)).fill('1')].join(' ');
        const counterpart = COMMAND_TABLE.find(counterpartOf({ name, spec }))?.spec ?? spec;
        if (![spec, counterpart].flatMap(categoriesOf).includes(category))
          expect([line, admin.ask(`ACL DRYRUN app ${line}`)]).toEqual([line, '+OK']);
        else expect(client.ask(line)).toContain(`NOPERM User app has no permissions to run the '${name}' command`);
      }
    },
  );

  test('cluster administration can be withheld from an administrator, and is part of @admin', () => {
    const changes = ['KVD.CLUSTER COMMIT', 'KVD.KEYSPACE SET DEFAULT R 1', 'KVD.BACKUP BEGIN'];
    for (const rules of ['+@all -@clusteradmin', '+@all -@admin', '+@all -@dangerous']) {
      const client = userWith(rules);
      for (const line of changes) expect(client.ask(line)).toMatch(/^-NOPERM/);
      expect(client.ask('KVD.KEYSPACE LIST')).toMatch(/^\*1/);
    }
    expect(userWith('+@admin -@clusteradmin').ask('CLIENT LIST')).toContain('user=app');
  });

  test('key patterns apply to every key of a command, by what it does with the key', () => {
    const client = userWith('+@all ~mine:* %R~shared:* %W~inbox:*');
    expect(client.ask('SET mine:1 v', 'GET shared:1', 'SET inbox:1 v')).toBe('+OK $-1 +OK');
    const denied = [
      'GET other',
      'SET shared:1 v',
      'GET inbox:1',
      'SET inbox:1 v GET',
      'MGET mine:1 other',
      'WATCH other',
      'KVD.GET other',
    ];
    for (const line of [
      ...denied,
      'MSET mine:1 x other v',
      'RENAME mine:1 other',
      'SORT mine:1 BY other*',
      'SORT mine:1 STORE other',
    ]) {
      expect([line, client.ask(line)]).toEqual([line, expect.stringMatching(/^-NOPERM .* key$/)]);
    }
    expect(admin.ask('GET mine:1', 'GET other')).toBe('$1 v $-1');
  });

  test.each(['KVD.WITH R 1', 'KVD.LOCAL', 'KVD.EXPLAIN', 'KVD.EXPLAIN KVD.WITH R 1'])(
    '%s gives no rights',
    (prefix) => {
      const client = userWith('+@all -strlen ~mine');
      expect(client.ask(`${prefix} GET other`)).toContain('access a key');
      expect(client.ask(`${prefix} STRLEN mine`)).toContain("run the 'strlen' command");
      expect(client.ask(`${prefix} GET mine`)).not.toContain('NOPERM');
    },
  );

  test('a selector allows a command only with its own keys, and a first argument can be singled out', () => {
    const client = userWith('+get ~a +select|1 (+set ~b)');
    expect(client.ask('GET a', 'SET b v', 'SELECT 1')).toBe('$-1 +OK +OK');
    for (const line of ['SET a v', 'GET b', 'SELECT 2']) expect(client.ask(line)).toMatch(/^-NOPERM/);
  });

  test('a denied command aborts its transaction, and so does a right that is lost before EXEC', () => {
    const client = userWith('+@all ~{a}1');
    expect(client.ask('MULTI', 'SET {a}1 v', 'SET {a}2 v', 'EXEC')).toMatch(/^\+OK \+QUEUED -NOPERM .* -EXECABORT/);
    expect(client.ask('MULTI', 'SET {a}1 v')).toBe('+OK +QUEUED');
    admin.ask('ACL SETUSER app -set');
    expect(client.ask('EXEC')).toMatch(/^-EXECABORT .*NOPERM/);
    expect(admin.ask('GET {a}1')).toBe('$-1');
  });

  test('in a pipeline, each command has the rights of the login before it', () => {
    userWith('+get ~*');
    expect(
      new Client().ask(
        'AUTH app pw',
        'SET k 1',
        'AUTH sesame',
        'SET k 2',
        'AUTH app pw',
        'SET k 3',
        'GET k',
        'RESET',
        'GET k',
      ),
    ).toMatch(/^\+OK -NOPERM .* \+OK \+OK \+OK -NOPERM .* \$1 2 \+RESET -NOAUTH/);
  });

  test.each(['AUTH app pw', 'HELLO 2 AUTH app pw'])('%s in a transaction applies to all that follows it', (login) => {
    userWith('+@all -echo ~mine');
    expect(new Client('sesame').ask('MULTI', 'SET mine 1', login, 'ECHO a', 'EXEC', 'GET other')).toMatch(
      /-NOPERM .*'echo' command -NOPERM .* key$/,
    );
    expect(new Client('sesame').ask('MULTI', login, 'SET other 1', 'EXEC', 'GET other')).toMatch(
      /-ERR kvd: .* after EXEC.* -EXECABORT .* \$-1$/,
    );
  });

  test('a user that takes a right from itself in a transaction cannot use it there', () => {
    const client = userWith('+@all ~*');
    expect(client.ask('MULTI', 'ACL SETUSER app -set', 'SET k 1', 'EXEC')).toContain('EXECABORT');
    expect(client.ask('MULTI', 'ACL SETUSER other -set', 'SET k 1', 'EXEC')).toMatch(/\*2 \+OK \+OK$/);
  });

  test('a denial is counted, logged and listed by ACL LOG', () => {
    userWith('+get').ask('GET k', 'GET k');
    expect(admin.ask('ACL LOG')).toMatch(/^\*1 .*count :2 .*reason \$3 key .*object \$1 k .*username \$3 app/);
    expect(admin.ask('ACL LOG')).toMatch(
      /client-info \$\d+ id=\d+( [\w-]+=\S*)+ cmd=get user=app( [\w-]+=\S*)+ \$8 entry-id/,
    );
    expect(admin.ask('INFO stats')).toContain('acl_access_denied_key:2');
    expect(logged.filter((line) => line.startsWith('client-denied'))).toHaveLength(1);
    expect(admin.ask('ACL LOG RESET', 'ACL LOG')).toBe('+OK *0');
  });
});

describe('rules from Redis and Valkey', () => {
  test('may name commands and categories that kvd lacks, and bytes of UTF-8', () => {
    const rules = '+@all -debug -shutdown -save -cluster|meet -@array -json.set +debug|sleep';
    expect(userWith(`alldbs ~\xc3\xa0 ${rules}`).ask('GET \xc3\xa0')).toBe('$-1');
    expect(admin.ask('ACL LIST')).toContain(`~\xc3\xa0 resetchannels ${rules}`);
  });

  test.each([
    ['-get', 'KVD.GET k'],
    ['-get', 'KVD.SIBLINGS k'],
    ['-psync', 'KVD.BACKUP BEGIN'],
    ['-cluster', 'KVD.CLUSTER COMMIT'],
    ['-config', 'KVD.KEYSPACE SET DEFAULT R 1'],
    ['-monitor', 'KVD.HOT'],
  ])('%s also denies %s, unless a rule names it', (rule, line) => {
    expect(userWith(`~* +@all ${rule}`).ask(line)).toMatch(/^-NOPERM/);
    expect(admin.ask(`ACL SETUSER app +${line.split(' ')[0]}`, `ACL DRYRUN app ${line}`)).toBe('+OK +OK');
  });

  test('ACL DRYRUN tells an unknown command from one that is refused or has too few arguments', () => {
    userWith('~* +@all');
    const dryRun = (line) => admin.ask(`ACL DRYRUN app ${line}`);
    expect([dryRun('NOSUCH'), dryRun('CONFIG NOSUCH')]).toEqual([
      "-ERR Command 'NOSUCH' not found",
      "-ERR Command 'CONFIG' not found",
    ]);
    expect(dryRun('SHUTDOWN')).toContain('send SIGTERM');
    expect(dryRun('GET')).toContain('wrong number of arguments');
  });

  test('a pattern after * is accepted, as in earlier releases', () => {
    expect(userWith('+get ~* ~a &* &a').ask('GET other')).not.toMatch(/^-/);
  });

  test('db= confines a user to its databases', () => {
    const client = userWith('~* +@all db=1 (~* +strlen db=0)');
    for (const line of [
      'GET k',
      'KVD.LOCAL GET k',
      'SCAN 0',
      'EVAL return 0',
      'SELECT 2',
      'FLUSHALL',
      'KVD.BACKUP BEGIN',
    ])
      expect([line, client.ask(line)]).toEqual([line, '-NOPERM No permissions to access database']);
    expect(client.ask('PING', 'STRLEN k', 'SELECT 1', 'GET k')).toBe('+PONG :0 +OK $-1');
    admin.ask('ACL SETUSER app resetdbs');
    expect(client.ask('GET k')).toMatch(/^-NOPERM/);
  });

  test('the line of the user default loads only if it changes nothing', () => {
    const line = (password) => `ACL SETUSER default reset on ${password} sanitize-payload ~* &* alldbs +@all`;
    expect(admin.ask(line('>sesame'), line('>other'), line('nopass'))).toMatch(/^\+OK -ERR .* -ERR/);
    expect(userWith('+@all').ask(line('>sesame'))).toMatch(/^-ERR/);
  });
});

test('a user who may run INFO can read the number of databases, and no other setting', () => {
  const client = userWith('+@all -@admin -@dangerous +info');
  expect(client.ask('CONFIG GET databases')).toContain('16');
  for (const line of ['CONFIG GET dir', 'CONFIG GET databases dir', 'CONFIG GET *'])
    expect(client.ask(line)).toContain('NOPERM');
  for (const rules of ['+@all -@admin -@dangerous', '+@all -config'])
    expect(userWith(rules).ask('CONFIG GET databases')).toContain('NOPERM');
});

test('no user in the docs has an administrative command of Redis, and applications can publish', () => {
  // The console's users may read the slow log. documented-users.test.ts checks them.
  const [pages] = ['production', 'security']
    .map((page) => readFileSync(`docs/manual/${page}.md`, 'utf8'))
    .join('\n')
    .split('\n## The web console\n');
  const users = [...pages.matchAll(/acl setuser \w+ on (?:"[^"]*"|'[^']*') (.*)|\| `([~+][^`]* [^`]*)` \|$/gm)];
  expect(users).toHaveLength(6);
  const commands = admin
    .ask('ACL CAT admin')
    .split(' ')
    // Sentinel clients need ROLE, whose reply is a constant.
    .filter((word) => /^(?!kvd|role$)[a-z]/.test(word));
  for (const [, inCommand, inTable] of users) {
    const rules = (inCommand ?? inTable).replace(/['\\]/g, '');
    const client = userWith(rules);
    for (const name of commands) {
      const words = [...name.split('|'), ...Array(9).fill('1')].slice(0, Math.abs(COMMAND_TABLE.find(name).spec.arity));
      expect(admin.ask(`ACL DRYRUN app ${words.join(' ')}`), `${rules}: ${name}`).toContain('no permissions');
    }
    if (rules.startsWith('~')) expect(client.ask(`PUBLISH ${rules.split(' ')[0].slice(1)} hello`)).toBe(':0');
  }
});

describe('users', () => {
  test('a password is stored as its hash, and appears in no reply and no log', () => {
    admin.ask('CONFIG SET slowlog-log-slower-than 0');
    const monitor = new Client('sesame');
    monitor.ask('MONITOR');
    const replies = [
      admin.ask(
        'ACL SETUSER app on >hunter2 +@all',
        'KVD.WITH R 1 ACL SETUSER app >hunter2',
        'ACL SETUSER app hunter2',
        'ACL SETUSER app <hunter2x',
      ),
      new Client().ask('AUTH app hunter2', 'HELLO 3 AUTH app hunter2', 'AUTH hunter2 app', 'CONFIG GET *'),
      admin.ask('ACL LIST', 'ACL GETUSER app', 'ACL LOG', 'SLOWLOG GET'),
      monitor.ask(),
    ];
    expect(replies[2]).toContain('#f52fbd32b2b3b86ff88ef6c490628285f482af15ddcb29541f94bcf526a3f6c7');
    expect(replies[3]).toContain('"AUTH" "(redacted)" "(redacted)"');
    expect([...replies, ...logged, services.keyspaces().encode().toString('latin1')].join()).not.toMatch(
      /hunter2|sesame/,
    );
  });

  test('one wrong rule changes nothing', () => {
    const client = userWith('+get ~*');
    for (const rule of [
      '+nosuch',
      '+@nosuch',
      '-flushal',
      '-kvd.nosuch',
      'db=',
      'db=-1',
      '-get|x',
      '#abc',
      '%X~k',
      '(+get',
      `~${'x'.repeat(2000)}`,
    ]) {
      expect(admin.ask(`ACL SETUSER app -get ${rule}`)).toMatch(/^-ERR/);
    }
    expect(client.ask('GET k')).toBe('$-1');
  });

  test('two passwords work side by side; a removed one and a disabled user do not', () => {
    userWith('>new');
    expect(new Client().ask('AUTH app pw', 'AUTH app new')).toBe('+OK +OK');
    admin.ask('ACL SETUSER app <pw');
    expect(new Client().ask('AUTH app pw', 'AUTH app new')).toMatch(/^-WRONGPASS .* \+OK$/);
    admin.ask('ACL SETUSER app off');
    expect(new Client().ask('AUTH app new')).toMatch(/^-WRONGPASS/);
  });

  test('the user default cannot be changed or deleted', () => {
    expect(admin.ask('ACL SETUSER default off')).toMatch(/^-ERR kvd: .* requirepass/);
    expect(admin.ask('ACL DELUSER default')).toMatch(/^-ERR/);
  });

  test('deleting a user closes its connections', () => {
    const client = userWith('+@all');
    expect(admin.ask('ACL DELUSER app nobody', 'ACL USERS')).toBe(':1 *1 $7 default');
    expect(client.isClosed).toBe(true);
  });

  test('when another node deletes a user and creates it again, the old connections get nothing', () => {
    const [active, idle] = [userWith('+get'), new Client('app pw')];
    const definition = services
      .keyspaces()
      .users.get('app')
      .definition.replace(/"createdAt":\d+/, '"createdAt":99');
    services.changeKeyspaces(
      (table, stamp) => table.withUser({ name: 'app', definition, ...stamp }),
      () => {},
    );
    expect(active.ask('PING', 'PING')).toBe('-NOPERM User app was deleted');
    services.time.advance(STALL_LOOK_MS + 300);
    expect([active.isClosed, idle.isClosed]).toEqual([true, true]);
  });
});

describe('failed logins', () => {
  test('a host that guesses is not checked any more, until time has passed; other hosts are', () => {
    const guesser = new Client();
    for (let i = 0; i < BURST; i++) expect(guesser.ask(`AUTH guess${i}`)).toMatch(/^-WRONGPASS/);
    expect(new Client().ask('AUTH sesame')).toMatch(/^-ERR kvd: too many failed logins/);
    expect(new Client('', 'other').ask('AUTH sesame')).toBe('+OK');
    expect(logged.map((line) => line.split(' ')[0])).toEqual(['client-auth-failed', 'client-logins-limited']);
    services.time.advance(REFILL_MS);
    expect(guesser.ask('AUTH one-more', 'AUTH sesame')).toMatch(/^-WRONGPASS .* -ERR kvd: too many/);
    services.time.advance(REFILL_MS);
    expect(guesser.ask('AUTH sesame')).toBe('+OK');
  });

  test('an application that repeats an outdated password locks nobody out', () => {
    const outdated = new Client();
    for (let i = 0; i < 3 * BURST; i++) expect(outdated.ask('AUTH old')).toMatch(/^-WRONGPASS/);
    expect(new Client().ask('AUTH sesame')).toBe('+OK');
  });
});

describe('MONITOR', () => {
  test('shows the commands of all clients in order, escaped and cut short, until RESET', () => {
    const monitor = new Client('sesame');
    expect(monitor.ask('MONITOR')).toBe('+OK');
    admin.ask('SELECT 2', 'SET k "a\\r\\n\\xff\\""', 'CONFIG GET port', 'nosuch', `SET k ${'x'.repeat(1030)}`);
    expect(
      monitor
        .ask()
        .replace(/\d+\.\d{6} /g, '')
        .replace(/admin:\d+/g, 'A'),
    ).toBe(
      `+[0 A] "SELECT" "2" +[2 A] "SET" "k" "a\\r\\n\\xff\\"" +[2 A] "SET" "k" "${'x'.repeat(1024)}... (6 more bytes)"`,
    );
    expect(monitor.ask('RESET')).toBe('+RESET');
    admin.ask('PING');
    expect(monitor.ask()).toBe('');
  });

  test('a monitor that does not read is disconnected', () => {
    const monitor = new Client('sesame');
    monitor.ask('MONITOR');
    monitor.socket.pause();
    const line = `EXISTS ${Array(60).fill('\xff'.repeat(1000)).join(' ')}`;
    for (let sent = 0; sent < PUSHED_BYTES_MAX / 3; sent += line.length) expect(admin.ask(line)).toBe(':0');
    expect(logged.at(-1)).toMatch(/^client-output-overflow/);
  });

  test('a user who loses the right stops seeing commands', () => {
    const monitor = userWith('+monitor');
    monitor.ask('MONITOR');
    admin.ask('ACL SETUSER app -monitor');
    admin.ask('SET salary 1');
    expect(monitor.ask()).toBe('');
    services.time.advance(STALL_LOOK_MS + 300);
    expect(monitor.isClosed).toBe(true);
  });
});
