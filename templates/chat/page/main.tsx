/** @jsxImportSource react */
// The page is a client of the mesh. It can do only what its token allows.
import { QuorateProvider } from 'quorate/react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { Chat } from './chat.tsx';

async function get(path: string): Promise<string> {
  // Only the stand-in for a login needs the query. A real one has a cookie.
  const response = await fetch(path + location.search);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

const user = await get('/user');

createRoot(document.getElementById('app')!).render(
  <StrictMode>
    <header>
      <h1>Travel assistant</h1>
      {/* A STAND-IN FOR YOUR LOGIN: see login.ts. */}
      <nav>
        <small>Stand-in for a login:</small>
        {['ada', 'bob'].map((name) => (
          <a key={name} href={`?user=${name}`} aria-current={name === user}>
            {name}
          </a>
        ))}
      </nav>
    </header>
    {user ? (
      <QuorateProvider key={user} url="/" token={() => get('/token')}>
        <Chat user={user} />
      </QuorateProvider>
    ) : (
      <p className="hint">Choose a user above. Each has a chat of their own.</p>
    )}
  </StrictMode>,
);
