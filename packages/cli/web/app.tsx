/** The frame of the console: login and navigation. */
import { render } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import { ActivityPage } from './activity.tsx';
import { call, LOGIN_CHANGED, type Reply, setToken, useAction, useQuery } from './api.ts';
import { ClusterPage } from './cluster/page.tsx';
import { KeysPage } from './keys/page.tsx';
import { IsSilent, SilenceNotice, useIsSilent } from './liveness.tsx';
import { Empty, Failure, Loaded, submitted } from './parts.tsx';
import { useRoute } from './route.ts';

const PAGES = [
  { id: 'cluster', title: 'Cluster', View: ClusterPage },
  { id: 'keys', title: 'Keys', View: KeysPage },
  { id: 'activity', title: 'Activity', View: ActivityPage },
];

const RETRY_MS = 1000;

function App({ reason }: { reason: Error | undefined }) {
  const session = useQuery('session');
  // A node that has restarted ends the login before it can say whether it needs a new one.
  useEffect(() => {
    if (session.error === undefined || [401, 403].includes(session.error.status)) return undefined;
    const timer = setTimeout(session.reload, RETRY_MS);
    return () => clearTimeout(timer);
  }, [session.error]);
  return session.error?.status === 401 ? (
    <Login reason={reason} />
  ) : (
    <Loaded query={session}>{(data) => <Frame {...data} />}</Loaded>
  );
}

function Frame({ node, user }: Reply<'session'>) {
  const { page, parameters } = useRoute();
  const View = PAGES.find(({ id }) => id === page)?.View;
  const isSilent = useIsSilent();
  // The pulse renders the frame every second, and the page need not follow.
  const view = useMemo(() => View && <View parameters={parameters} />, [location.hash]);
  const forget = () => setToken(undefined);
  return (
    <IsSilent.Provider value={isSilent}>
      <header>
        <Brand />
        <nav>
          {PAGES.map(({ id, title }) => (
            <a href={`#${id}`} aria-current={id === page && 'page'}>
              {title}
            </a>
          ))}
        </nav>
        <span class="muted">
          {user ?? 'default'} on {node}
        </span>
        {user !== undefined && (
          <button type="button" onClick={() => call('logout').then(forget, forget)}>
            Log out
          </button>
        )}
      </header>
      <SilenceNotice {...{ node, isSilent }} />
      <main class={isSilent ? 'stack stale' : 'stack'}>
        {view ?? <Empty>There is no such page. Choose one above.</Empty>}
      </main>
    </IsSilent.Provider>
  );
}

function Login({ reason }: { reason: Error | undefined }) {
  const login = useAction('login', ({ token }) => setToken(token));
  return (
    <main>
      <form class="card login" onSubmit={submitted(login.run)}>
        <Brand />
        <p class="muted">Log in as a user of this cluster.</p>
        <label>
          User
          <input name="user" placeholder="default" autocomplete="username" />
        </label>
        <label>
          Password
          <input name="password" type="password" autocomplete="current-password" />
        </label>
        <Failure error={login.error ?? reason} />
        <button type="submit" class="primary" aria-disabled={login.isBusy}>
          Log in
        </button>
      </form>
    </main>
  );
}

function Brand() {
  return (
    <h1>
      <img src="console/icon.svg" alt="" width="24" height="24" />
      kvd
    </h1>
  );
}

// A new key drops all that the previous user has loaded.
let logins = 0;
const show = (reason?: Error) => render(<App key={logins++} reason={reason} />, document.body);
addEventListener(LOGIN_CHANGED, (event) => show((event as CustomEvent<Error | null>).detail ?? undefined));
show();
