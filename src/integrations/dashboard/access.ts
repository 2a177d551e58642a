/**
 * Decides who may use the dashboard: users who send its token, or who pass the application's own check.
 *
 * A browser never sends the token by itself, so other sites cannot use it. But it does send a cookie, and a check may
 * trust a whole network. So the check counts only for the dashboard's own page, which rules out CSRF and DNS rebinding.
 */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { hasToken } from '../web/requests.ts';
import type { DashboardHandlerOptions } from './options.ts';

export type DashboardAccess = Pick<DashboardHandlerOptions, 'token' | 'authorize' | 'origin'>;

export const newToken = (): string => randomBytes(18).toString('base64url');

/** Resolves with what admits the request, or with a sentence that tells its sender how to get in. */
export async function checkAccess(
  request: Request,
  { token, authorize, origin }: DashboardAccess,
): Promise<'token' | 'check' | { readonly refusal: string }> {
  if (token !== undefined && hasToken(request.headers.get('authorization'), token)) return 'token';
  if (authorize === undefined) {
    return {
      refusal: "Open the address that ends in #token=…. 'quorate dashboard' prints it. A restart may change it.",
    };
  }
  if (!isFromOwnPage(request.headers, origin)) {
    return {
      refusal: "Pages at this address are not trusted. If it is yours, name it in the dashboard's option 'origin'.",
    };
  }
  if ((await authorize(request)) === true) return 'check';
  return { refusal: 'Sign in to the application as somebody who may see the dashboard.' };
}

/** A browser names the origin of each POST. Anybody can point a name at this server, so an unknown one proves nothing. */
function isFromOwnPage(headers: Headers, origin: string | undefined): boolean {
  const page = URL.parse(headers.get('origin') ?? '');
  if (page === null) return false;
  if (page.origin === origin) return true;
  const isFixed = page.hostname === 'localhost' || isIP(page.hostname.replace(/^\[(.*)\]$/, '$1')) !== 0;
  return isFixed && page.host === headers.get('host');
}
