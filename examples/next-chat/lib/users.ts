// Stands in for your authentication. It believes a cookie, so anybody can be anybody.
import { cookies } from 'next/headers';

export const users = ['Ada', 'Bob'];

export async function currentUser(): Promise<string | undefined> {
  const name = (await cookies()).get('user')?.value;
  return users.find((user) => user === name);
}
