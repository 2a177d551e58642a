import { currentUser } from '@/lib/users';

async function route(request: Request) {
  const user = await currentUser();
  if (user === undefined) return new Response('Please sign in.', { status: 401 });
  const { chats } = await import('@/lib/chats'); // Imported late, so that `next build` starts no node.
  return chats.respond(user, request);
}

export { route as DELETE, route as GET, route as POST };
