// A STAND-IN FOR YOUR LOGIN. It believes any name in the address, so replace `userOf` and delete the check above it.
import type { IncomingMessage } from 'node:http';
import type { Access } from 'quorate';

if (process.env['NODE_ENV'] === 'production' && process.env['STAND_IN_LOGIN'] !== 'true')
  throw new Error('This login lets anybody be anybody. Replace login.ts, or set STAND_IN_LOGIN=true for a demo.');

/** Yours reads the session's cookie, and returns undefined for a stranger. */
function userOf({ url = '' }: IncomingMessage): string | undefined {
  const name = URL.parse(url, 'http://localhost')?.searchParams.get('name') ?? '';
  // A colon could make the name that of a link.
  return [...name.replace(/[\p{Cc}:]/gu, ' ').trim()].slice(0, 40).join('') || 'Guest';
}

/** Keep this part: the token opens one document, and nothing else in the mesh. */
export async function tokenFor(request: IncomingMessage, access: Access): Promise<string | undefined> {
  const subject = userOf(request);
  return subject && access.grant({ subject, documents: [{ name: 'plan', can: ['read', 'write'] }] });
}
