// One node with its Python process. Run as many as you like: they share the agents.
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { startPython } from './python.ts';

const mesh = await joinMesh();
try {
  const python = await startPython(mesh);
  shutdownSignal().addEventListener('abort', python.stop);
  console.log(`Process ${process.pid} is serving app.py. Call it from another terminal in this folder:
  npx quorate call notebook/ada "The ferry is late. There is fog." --method add --node my-app`);
  process.exitCode = await python.ended;
} finally {
  await mesh.stop();
}
