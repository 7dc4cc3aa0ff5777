// What Node.js provides to a script, for tests/lint. The libraries are not installed, so they have no types.
declare const __filename: string;
declare const Buffer: any;
declare const clearTimeout: any;
declare const console: any;
declare const process: any;
declare const require: any;
declare const setTimeout: any;
declare module '*';
