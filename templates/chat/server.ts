// One process of the application. Run as many as you like: each can serve every user.
import { createServer } from 'node:http';
import { projectSettings, runMesh } from 'quorate/http';
import { hostChats } from './chat.ts';
import { checkLogin } from './login.ts';
import { chooseModel } from './model.ts';
import { routes } from './routes.ts';

// How this process joins the mesh. The settings are explained in .env.
const settings = projectSettings('my-app');
const { PORT, HTTP_HOST } = process.env;
checkLogin();

// runMesh adds the pages' WebSocket, health routes, metrics and the dashboard, and stops cleanly on Ctrl-C or SIGTERM.
await runMesh(settings, (mesh) => {
  hostChats(mesh, chooseModel());
  return createServer(routes(mesh)).listen(Number(PORT || 3000), HTTP_HOST || '127.0.0.1');
});
