import { cookies } from 'next/headers';
import { currentUser, users } from '@/lib/users';
import { Chat } from './chat';

async function signIn(form: FormData) {
  'use server';
  (await cookies()).set('user', String(form.get('user')), { httpOnly: true, sameSite: 'lax' });
}

export default async function Page() {
  const user = await currentUser();
  return (
    <>
      <header>
        <h1>Travel assistant</h1>
        <form action={signIn}>
          {users.map((name) => (
            <button type="submit" key={name} name="user" value={name} aria-pressed={name === user}>
              {name}
            </button>
          ))}
        </form>
      </header>
      {user === undefined ? <p>Choose who you are. Each user has a chat of their own.</p> : <Chat key={user} />}
    </>
  );
}
