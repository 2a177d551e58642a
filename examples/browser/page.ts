// A page in which all tabs draw on one canvas. Each tab is a node of the mesh. It hosts an agent that others call,
// contributes to the ink colour, and has a vote.
import { createMesh } from 'quorate';

/** A segment of a line. Its points are fractions of the canvas width and height. */
interface Stroke {
  readonly hue: number;
  readonly places: readonly (readonly [x: number, y: number])[];
}

const get = <E extends HTMLElement>(id: string): E => document.getElementById(id) as E;
const { hostname, search } = location;
const address =
  new URLSearchParams(search).get('node') ?? `/${/^[\d.]+$/.test(hostname) ? 'ip4' : 'dns4'}/${hostname}/tcp/4701/ws`;

// The node starts at once, and keeps looking for the others.
const mesh = await createMesh({ mode: 'cluster', bootstrap: [address], membership: { joinTimeoutMs: 0 } });

// The canvas.

const canvas = get<HTMLCanvasElement>('sheet');
const context = canvas.getContext('2d') as CanvasRenderingContext2D;
const dark = matchMedia('(prefers-color-scheme: dark)');
let strokes: Stroke[] = [];

function paint({ hue, places }: Stroke): void {
  const { width, height } = canvas;
  context.strokeStyle = `hsl(${hue} ${dark.matches ? '80% 66%' : '75% 42%'})`;
  context.lineWidth = width / 160;
  context.lineCap = context.lineJoin = 'round';
  context.beginPath();
  for (const [x, y] of places) context.lineTo(x * width, y * height);
  context.stroke();
}

function paintAll(): void {
  canvas.width = canvas.clientWidth * devicePixelRatio;
  canvas.height = canvas.clientHeight * devicePixelRatio;
  for (const stroke of strokes) paint(stroke);
}

// The agent of this page. Others call its methods.

const animals = ['Otter', 'Heron', 'Lynx', 'Badger', 'Finch', 'Seal', 'Hare', 'Owl', 'Newt', 'Raven', 'Stoat', 'Crane'];
const me = `${animals[mesh.id.charCodeAt(mesh.id.length - 1) % animals.length]}-${mesh.id.slice(-4)}`;
const nameOf = (agent: string): string => agent.replace(/-.*/, '');
const painters = () => mesh.registry.query({ capabilities: 'paint' });
const others = (): string[] => painters().flatMap(({ id }) => (id === me ? [] : [id]));

await mesh.registry.register(
  me,
  {
    draw(stroke: Stroke) {
      strokes.push(stroke);
      paint(stroke);
    },
    drawing: () => strokes,
    clear() {
      strokes = [];
      paintAll();
    },
    wave: (name: string) => say(`${name} waves at you.`),
  },
  { capabilities: ['paint'] },
);

// Ink: one variable, to which each page contributes.

const ink = mesh.variables.integer('ink', { min: 0, max: 360, default: 210 });
const wish = get<HTMLInputElement>('wish');
const showInk = (): void => document.documentElement.style.setProperty('--hue', String(ink.value));
wish.value = String(ink.value);
wish.oninput = () => ink.set(wish.valueAsNumber);

// Drawing: the points of the last 40 ms are sent to all other pages in one message.

let places: [number, number][] = [];
canvas.onpointerdown = (event) => {
  canvas.setPointerCapture(event.pointerId);
  places = [placeOf(event)];
};
canvas.onpointermove = (event) => {
  if (!canvas.hasPointerCapture(event.pointerId)) return;
  places.push(placeOf(event));
  if (places.length === 2) setTimeout(send, 40);
};

function placeOf({ offsetX, offsetY }: PointerEvent): [number, number] {
  return [offsetX / canvas.clientWidth, offsetY / canvas.clientHeight];
}

function send(): void {
  const stroke = { hue: ink.value, places };
  places = places.slice(-1);
  strokes.push(stroke);
  paint(stroke);
  if (others().length > 0) void mesh.castAll(others(), stroke, { method: 'draw' });
}

// Clearing: the pages vote.

get('clear').onclick = async () => {
  get<HTMLButtonElement>('clear').disabled = true;
  const participants = [me, ...others()];
  decided(`Asking ${participants.length - 1} others…`);
  try {
    const { accepted } = await mesh.coordination.propose({
      participants,
      proposal: 'clear',
      deadlineMs: 20_000,
    });
    decided(accepted ? 'Cleared, as most of you wanted.' : 'It stays: too few agreed.');
    if (accepted) await mesh.castAll(participants, null, { method: 'clear' });
  } catch (error) {
    decided(error instanceof Error ? error.message : String(error));
  }
  get<HTMLButtonElement>('clear').disabled = false;
};
function decided(text: string): void {
  get('decision').textContent = text;
}

mesh.coordination.voter(me, async ({ proposer }, { signal }) => {
  if (proposer === mesh.id) return true;
  const who = painters().find(({ node }) => node === proposer)?.id ?? 'Somebody';
  get('asked').textContent = `${nameOf(who)} wants to clear the drawing.`;
  get('question').hidden = false;
  const answer = await new Promise<boolean>((resolve) => {
    get('yes').onclick = () => resolve(true);
    get('no').onclick = () => resolve(false);
    signal.onabort = () => resolve(false);
  });
  get('question').hidden = true;
  return answer;
});

// Who is here: the nodes of the mesh, each with its agents.

function showNodes(): void {
  const nodes = mesh.membership.members().filter(({ state }) => state === 'alive' || state === 'suspect');
  const rows = nodes.map((node) => {
    const agents = mesh.registry.query({}).flatMap((agent) => (agent.node === node.id ? [agent.id] : []));
    const painter = agents.find((agent) => others().includes(agent));
    if (node.id === mesh.id) return rowOf(`${nameOf(me)} (you)`, `page, node ${node.name}`);
    if (painter === undefined) return rowOf(node.name, agents.join(', ') || 'a process without agents');
    const wave = document.createElement('button');
    wave.type = 'button';
    wave.className = 'quiet small';
    wave.textContent = 'Wave';
    wave.onclick = () => void mesh.cast(painter, nameOf(me), { method: 'wave' });
    return rowOf(nameOf(painter), `page, node ${node.name}`, wave);
  });
  get('nodes').replaceChildren(...rows);
  say(nodes.length > 1 ? `${nodes.length} nodes are connected.` : `Looking for a node at ${address}.`);
}

function rowOf(name: string, what: string, ...more: readonly HTMLElement[]): HTMLElement {
  const row = document.createElement('li');
  const text = document.createElement('div');
  const small = document.createElement('small');
  small.textContent = what;
  text.append(name, small);
  row.append(text, ...more);
  return row;
}

function say(text: string): void {
  get('state').textContent = text;
}

mesh.on('member', showNodes);
dark.onchange = paintAll;
new ResizeObserver(paintAll).observe(canvas);
showInk();
showNodes();
void (async () => {
  for await (const _ of ink.watch()) showInk();
})();

/** Whether the existing drawing has been fetched from the first other page that answered. */
let hasDrawing = false;
for await (const _ of mesh.registry.watch()) {
  showNodes();
  if (!hasDrawing) hasDrawing = await fetchDrawing();
}

async function fetchDrawing(): Promise<boolean> {
  for (const other of others()) {
    try {
      strokes = [...(await mesh.call<Stroke[]>(other, null, { method: 'drawing', timeoutMs: 2_000 })), ...strokes];
      paintAll();
      return true;
    } catch {
      // That page may just have been closed.
    }
  }
  return false;
}
