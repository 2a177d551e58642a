/** Copies a `ToolLoopAgent` with other settings. Its constructor cannot be called, because a subclass's may take anything. */
import { ToolLoopAgent } from 'ai';

/** The use of a `#private` member, as it is written, or as a compiler's helper such as `__privateGet(this, …)`. */
const privateUse = /\bthis\.#|_(class_?)?private\w*\)?\((_\w+, )?this\b/i;

/** The copy keeps the members of a subclass. An override that would throw on the copy gives way to the SDK's member. */
export function agentLike(given: object, settings: object): object {
  const agent = new ToolLoopAgent(settings as never);
  const unusable = needingPrivate(given);
  const ofSdk = Object.entries(Object.getOwnPropertyDescriptors(ToolLoopAgent.prototype));
  Object.defineProperties(agent, {
    ...Object.fromEntries(ofSdk.filter(([name]) => unusable.has(name))),
    ...Object.getOwnPropertyDescriptors(given),
    ...Object.getOwnPropertyDescriptors(agent),
  });
  return Object.setPrototypeOf(agent, Object.getPrototypeOf(given));
}

/** Names the members that use a private one, directly or through others. Only their source tells that before they run. */
function needingPrivate(given: object): ReadonlySet<string> {
  const members: [name: string, source: string][] = [];
  for (let from = Object.getPrototypeOf(given); from !== ToolLoopAgent.prototype; from = Object.getPrototypeOf(from)) {
    for (const [name, { value, get }] of Object.entries(Object.getOwnPropertyDescriptors(from))) {
      if (name !== 'constructor') members.push([name, String(get ?? value)]);
    }
  }
  const found = new Set(members.filter(([, source]) => privateUse.test(source)).map(([name]) => name));
  for (const used of found) {
    for (const [name, source] of members) if (source.match(/(?<=\bthis\.)[\w$]+/g)?.includes(used)) found.add(name);
  }
  return found;
}
