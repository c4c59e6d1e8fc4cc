import { LogOut, Moon, Sun, WifiOff } from "lucide-preact";
import { Link, Route, Switch, useRoute } from "wouter-preact";
import { hasStatus, token } from "./api/client";
import { every, useIdentity, useRelease } from "./api/queries";
import { Toasts } from "./components/Action";
import { Empty, useLastError } from "./components/Panel";
import { time } from "./format";
import { Cluster } from "./pages/Cluster";
import { Job } from "./pages/job/Job";
import { Login } from "./pages/Login";
import { Overview } from "./pages/Overview";
import { Theme, useTheme } from "./theme";

export function App() {
  const [theme, toggleTheme] = useTheme();
  // This request is also the heartbeat that detects a lost connection or a revoked token.
  const identity = useIdentity(every.fast);
  const error = useLastError(identity);
  if (hasStatus(error, 401)) return <Login rejected={token.get() !== null} />;
  if (!identity.data && !error) return null;
  return (
    <Theme.Provider value={theme}>
      <a class="skip" href="#main">
        Skip to content
      </a>
      <Header theme={theme} toggleTheme={toggleTheme} />
      {error && (
        <div class="offline" role="alert">
          <WifiOff /> <strong>Connection lost.</strong> {error.message}{" "}
          {identity.data && `Showing data from ${time(identity.dataUpdatedAt)}.`} Reconnecting…
        </div>
      )}
      <main id="main" tabIndex={-1} class={error ? "stale" : ""}>
        <Switch>
          <Route path="/" component={Overview} />
          <Route path="/cluster" component={Cluster} />
          <Route path="/jobs/:name/:tab?">{({ name, tab }) => <Job key={name} name={name} tab={tab ?? ""} />}</Route>
          <Route>
            <Empty title="Page not found">
              <Link href="/">Go to the jobs</Link>
            </Empty>
          </Route>
        </Switch>
      </main>
      <Toasts />
    </Theme.Provider>
  );
}

function signOut() {
  token.clear();
  location.reload(); // discards all cached data
}

function Header({ theme, toggleTheme }: { theme: string; toggleTheme: () => void }) {
  const [onCluster] = useRoute("/cluster");
  const identity = useIdentity().data;
  const release = useRelease();
  return (
    <header class="top">
      <Link href="/" class="brand">
        <img src="/ui/icon.svg" alt="" />
        Weir
      </Link>
      <nav aria-label="Main">
        <Link href="/" aria-current={!onCluster && "page"}>
          Jobs
        </Link>
        <Link href="/cluster" aria-current={onCluster && "page"}>
          Cluster
        </Link>
      </nav>
      <span class="muted optional">
        {release?.version}
        {release?.dev && " · dev mode"}
      </span>
      <button class="quiet" onClick={toggleTheme} aria-label="Switch theme" title="Switch theme">
        {theme === "dark" ? <Sun /> : <Moon />}
      </button>
      {identity?.authentication && (
        <button class="quiet" onClick={signOut} aria-label="Sign out" title="Sign out">
          <span class="optional">{identity.name}</span>
          <LogOut />
        </button>
      )}
    </header>
  );
}
