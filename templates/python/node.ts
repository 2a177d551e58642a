// One node with its Python process. Run as many as you like: they share the agents.
import { serveDashboard } from 'quorate/http';
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { startPython } from './python.ts';

const mesh = await joinMesh();
console.log(`Dashboard: ${(await serveDashboard(mesh)).url}`);
try {
  const python = await startPython(mesh);
  shutdownSignal(mesh).addEventListener('abort', python.stop);
  console.log(`Process ${process.pid} is serving app.py. Call it from another terminal in this folder:
  npx quorate call notebook/ada "The ferry is late. There is fog." --method add --node my-app`);
  if ((await python.ended) !== 0) process.exitCode = 1;
} finally {
  await mesh.stop();
}
