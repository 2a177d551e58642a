/** Copies of values from package.json. In a bundle, that file is missing or belongs to the application. */

/** Version of this package. */
export const version = '0.1.0';

/** The oldest Node.js with all required features: SQLite without a flag, and `require` of ES modules. */
export const oldestNode = '22.13.0';

/** Returns an error message if this version of Node.js is too old, and otherwise undefined. */
export function tooOld(node: string): string | undefined {
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const [oldestMajor = 0, oldestMinor = 0] = oldestNode.split('.').map(Number);
  if (major === 23 && minor < 4) {
    return `Quorate needs node:sqlite, which Node.js ${node} lacks. Use Node.js 23.4 or newer, or Node.js 22 from ${oldestNode}.`;
  }
  if (major > oldestMajor || (major === oldestMajor && minor >= oldestMinor)) return undefined;
  return `Quorate needs Node.js ${oldestNode} or newer, and this is ${node}.`;
}
