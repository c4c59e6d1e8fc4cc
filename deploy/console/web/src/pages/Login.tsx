import { token } from "../api/client";
import { field } from "../components/Action";
import { Notice } from "../components/Panel";
import { useTitle } from "../routes";

function signIn(event: Event) {
  event.preventDefault();
  token.set(field(new FormData(event.currentTarget as HTMLFormElement), "token").trim());
  location.reload(); // keeps the deep link, and discards the previous user's data
}

export function Login({ rejected }: { rejected: boolean }) {
  useTitle("Sign in");
  return (
    <main class="login">
      <form class="panel stack" onSubmit={signIn}>
        <h1 class="brand">
          <img src="/ui/icon.svg" alt="" />
          Sign in to Weir
        </h1>
        {rejected && (
          <Notice tone="error" title="The token was rejected">
            It may be incomplete, expired or revoked.
          </Notice>
        )}
        <label>
          Access token
          <input
            name="token"
            type="password"
            pattern=" *[!-~]+ *"
            title="A token has only ASCII characters and no spaces."
            required
            autoFocus
          />
        </label>
        <button class="primary">Sign in</button>
        <p class="muted">
          Use a token from <code>weir token create</code> or your identity provider. It is kept until you close this
          tab.
        </p>
      </form>
    </main>
  );
}
