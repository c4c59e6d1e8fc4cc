// An OpenID provider that signs in any name without a password. It is only for this example.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import type { RequestListener } from "node:http";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const audience = "urn:weir:auction";
const day = 86_400;

const loginForm = (page: string) => `<!doctype html>
<html lang="en"><meta name="viewport" content="width=device-width"><title>Sign in</title>
<link rel="stylesheet" href="${page}/style.css">
<section class="panel login"><h2>Sign in</h2><p>This demo provider accepts any name.</p>
<form method="post"><label>Name <input name="name" required maxlength="30" autofocus></label><button>Continue</button></form>
</section>`;

export function identityProvider(issuer: string, page: string): RequestListener {
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: "auction-page",
        token_endpoint_auth_method: "none",
        grant_types: ["authorization_code", "refresh_token"],
        redirect_uris: [page + "/"],
      },
    ],
    pkce: { required: () => true },
    clientBasedCORS: (_ctx, origin) => origin === page,
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    claims: { profile: ["name"] },
    findAccount: (_ctx, id) => ({ accountId: id, claims: () => ({ sub: id, name: id }) }),
    extraTokenClaims: (_ctx, token) => ("accountId" in token ? { name: token.accountId } : undefined),
    issueRefreshToken: () => true,
    ttl: { AccessToken: 600, IdToken: 600, Interaction: 600, RefreshToken: day, Session: day, Grant: day },
    features: {
      devInteractions: { enabled: false },
      resourceIndicators: {
        defaultResource: () => audience,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ audience, scope: "", accessTokenFormat: "jwt" }),
      },
    },
  });
  provider.use(async (ctx, next) => {
    if (!ctx.path.startsWith("/interaction/")) return next();
    const accountId = new URLSearchParams(await text(ctx.req)).get("name")?.trim();
    if (!accountId) {
      ctx.body = loginForm(page);
      return;
    }
    const grant = new provider.Grant({ accountId, clientId: "auction-page" });
    grant.addOIDCScope("openid profile");
    ctx.status = 303;
    ctx.redirect(await provider.interactionResult(ctx.req, ctx.res, { login: { accountId }, consent: { grantId: await grant.save() } }));
  });
  return provider.callback();
}
