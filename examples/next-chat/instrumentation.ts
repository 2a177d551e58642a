// Joins the mesh at the start, so that reminders ring and answers are taken over before any request has come.
export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') await import('./lib/chats');
}
