// The page is a node of the mesh. It keeps its own copy of the document in the browser.
import { keymap } from '@codemirror/view';
import { EditorView, minimalSetup } from 'codemirror';
import { createMesh } from 'quorate';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { element, get, showDemo } from './demo.ts';

const options = await (await fetch('mesh.json')).json();
// Starts at once, also without a connection, and joins when it can.
const mesh = await createMesh({ mode: 'cluster', membership: { joinTimeoutMs: 0 }, ...options });
const plan = await mesh.documents.open('plan');
const text = plan.getText('body');

new EditorView({
  parent: get('editor'),
  doc: text.toString(),
  extensions: [
    keymap.of(yUndoManagerKeymap), // Undo takes back only what you typed.
    minimalSetup,
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': 'The plan' }),
    yCollab(text, plan.awareness),
  ],
});

// Who is here.
plan.awareness.on('change', () => {
  const users = [...plan.awareness.getStates().values()].flatMap((state) => state['user'] ?? []);
  get('people').replaceChildren(...users.map(({ name, color }) => element('li', name, color)));
});
const name = new URLSearchParams(location.search).get('name') ?? 'Guest';
const colors = ['#1b62b5', '#0f766e', '#b0245f', '#4d6b12'];
plan.awareness.setLocalStateField('user', { name, color: colors[plan.clientID % colors.length] });

// Whether the others can see what you type.
setInterval(() => {
  const isConnected = mesh.status().peers.length > 0;
  get('state').textContent = isConnected ? 'Connected' : 'Offline';
  get('state').className = isConnected ? 'good' : 'bad';
}, 250);

// Whether a reload would lose anything.
let changes = 0;
plan.on('update', async () => {
  const change = ++changes;
  get('saved').textContent = 'Saving…';
  try {
    await plan.saved();
    if (change === changes) get('saved').textContent = 'Saved in this browser';
  } catch (error) {
    get('saved').textContent = `Not saved. ${error}`;
  }
});

showDemo(() => text.toString());
