/** `--encryption-key-file`. No flag takes the key itself, because other users can read arguments. */
import { option, text } from '../control/field.ts';
import { readEncryptionKeyFile } from '../storage/encryption/keys.ts';

export const encryptionKeyFile = option(
  '--encryption-key-file <file>',
  "the encryption key, from 'quorate keygen --encryption' (or set QUORATE_ENCRYPTION_KEY)",
  text,
);

/** Returns the option for the library, which reads the variables itself. Throws `KEY_INVALID`. */
export const keyIn = (file: string | undefined): { readonly encryptionKey?: readonly string[] } =>
  file === undefined ? {} : { encryptionKey: readEncryptionKeyFile(file) };
