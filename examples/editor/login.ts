// A STAND-IN FOR YOUR LOGIN. It believes any name in the address, so replace `userOf` before others can reach it.
import type { IncomingMessage } from 'node:http';
import type { Access } from 'quorate';

/** Yours reads the session's cookie, and returns undefined for a stranger. */
function userOf({ url = '' }: IncomingMessage): string | undefined {
  const name = new URLSearchParams(url.split('?')[1]).get('name') ?? 'Guest';
  return /^[\p{L}\d ]{1,40}$/u.test(name) ? name : undefined;
}

/** Keep this part: the token opens one document, and nothing else in the mesh. */
export async function tokenFor(request: IncomingMessage, access: Access): Promise<string | undefined> {
  const subject = userOf(request);
  return subject && access.grant({ subject, documents: ['plan'] });
}
