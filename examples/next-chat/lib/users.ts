// Stands in for your authentication. It believes a cookie, so anybody can be anybody.
import { cookies } from 'next/headers';

export const users = ['Ada', 'Bob'];

export async function currentUser(): Promise<string | undefined> {
  const name = (await cookies()).get('user')?.value;
  if (process.env.NODE_ENV === 'production' && process.env.STAND_IN_LOGIN !== 'true')
    throw new Error('This login lets anybody be anybody. Replace lib/users.ts, or set STAND_IN_LOGIN=true for a demo.');
  return users.find((user) => user === name);
}
