// What the office and the shops must agree on.
export const office = process.env['OFFICE'] ?? '127.0.0.1:4700';
export const common = { mesh: 'example-shops', networkKey: process.env['QUORATE_NETWORK_KEY'] };
