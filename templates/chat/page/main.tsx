/** @jsxImportSource react */
// The page is a client of the mesh. It can do only what its token allows.
import { QuorateProvider } from 'quorate/react';
import { StrictMode, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { Chats } from './chats.tsx';

// Only the stand-in for a login needs the query. A real one has a cookie.
const get = (path: string) => fetch(path + location.search);

const response = await get('/user');
if (!response.ok) throw new Error(await response.text());
const signedIn = (await response.text()) || null;

function App() {
  const [user, setUser] = useState(signedIn);
  // A STAND-IN FOR YOUR LOGIN: see login.ts.
  function become(name: string | null) {
    history.replaceState(null, '', name ? `?user=${name}` : location.pathname);
    setUser(name);
  }
  return (
    <>
      <header>
        <h1>Travel assistant</h1>
        <small>{user}</small>
        {user && (
          <button type="button" onClick={() => become(null)}>
            Sign out
          </button>
        )}
      </header>
      <QuorateProvider url="/" token={() => get('/token')} user={user}>
        {user && <Chats user={user} />}
      </QuorateProvider>
      {!user && (
        <p className="hint ideas">
          Stand-in for a login:
          {['ada', 'bob'].map((name) => (
            <button type="button" className="primary" key={name} onClick={() => become(name)}>
              {name}
            </button>
          ))}
        </p>
      )}
    </>
  );
}

createRoot(document.getElementById('app')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
