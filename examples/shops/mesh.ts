// What the office and the shops must agree on.
const { OFFICE = '127.0.0.1:4700', QUORATE_NETWORK_KEY: networkKey } = process.env;

export const office = OFFICE;
export const common = { mesh: 'example-shops', ...(networkKey && { networkKey }) };
