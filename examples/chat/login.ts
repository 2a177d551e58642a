// A STAND-IN FOR YOUR LOGIN. It believes any visitor who names a user. Replace this file before you deploy.
import type { IncomingMessage } from 'node:http';

/** Returns the user who is signed in. Yours checks a session; this one reads a cookie that the page sets itself. */
export function userOf({ headers }: IncomingMessage): string | undefined {
  return /(?:^|; )demo-user=(ada|bob)(?:;|$)/.exec(headers.cookie ?? '')?.[1];
}
