// A STAND-IN FOR YOUR LOGIN. It lets anybody be anybody, so it refuses to start where strangers could reach it.
import type { IncomingMessage } from 'node:http';

/** Throws in production, and beyond loopback. Empty this function once `userOf` is a real login. */
export function checkLogin({ NODE_ENV, HTTP_HOST = '', STAND_IN_LOGIN } = process.env): void {
  const isPublic = NODE_ENV === 'production' || !['', 'localhost', '127.0.0.1', '::1'].includes(HTTP_HOST);
  if (isPublic && STAND_IN_LOGIN !== 'true')
    throw new Error('login.ts lets anybody sign in as anybody. Replace it, or set STAND_IN_LOGIN=true for a demo.');
}

/**
 * Returns the user who is signed in. Yours will check a session cookie. This one believes `?user=NAME`.
 * The name must have no slash, since it begins the keys of the user's chats.
 */
export async function userOf(request: IncomingMessage): Promise<string | undefined> {
  return /[?&]user=(\w{1,32})(&|$)/.exec(request.url ?? '')?.[1];
}
