// A STAND-IN FOR YOUR LOGIN. It lets anybody be anybody. Replace this file before you deploy.
import type { IncomingMessage } from 'node:http';

/** Returns the user who is signed in. Yours will check a session cookie. This one believes `?user=NAME`. */
export async function userOf(request: IncomingMessage): Promise<string | undefined> {
  return /[?&]user=(\w{1,32})(&|$)/.exec(request.url ?? '')?.[1];
}
