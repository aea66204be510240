/**
 * What each global of workerd, and each export of `node:crypto`, does in the `apply` of a state machine.
 *
 * - `same`: it shows the time or chance of the command. `sources-worker.ts` must read it.
 * - `refused`: it fails the command.
 * - `late`: its outcome arrives after `apply` has returned, where a write is refused.
 * - `varies`: it can differ between the nodes, and no script can reach its source.
 * - `pure`: it reads neither a clock nor chance.
 */

export type Verdicts = Readonly<Record<"same" | "refused" | "late" | "varies" | "pure", string>>;

export const globals: Verdicts = {
  same: "Date Temporal Intl File Event performance process Math crypto",
  refused: "fetch setTimeout setInterval scheduler caches WebSocket",
  late: `Promise queueMicrotask setImmediate AbortSignal EventSource MessageChannel MessagePort PerformanceObserver
    FinalizationRegistry`,
  varies: "WeakRef FormData PerformanceMark PerformanceMeasure",
  pure: `Object Function Array Number parseFloat parseInt Infinity NaN undefined Boolean String Symbol RegExp Error AggregateError
    EvalError RangeError ReferenceError SyntaxError TypeError URIError SuppressedError DOMException QuotaExceededError globalThis
    JSON ArrayBuffer Atomics Uint8Array Int8Array Uint16Array Int16Array Uint32Array Int32Array BigUint64Array BigInt64Array
    Uint8ClampedArray Float32Array Float64Array Float16Array DataView Map BigInt Set Iterator WeakMap WeakSet Proxy Reflect
    DisposableStack AsyncDisposableStack decodeURI decodeURIComponent encodeURI encodeURIComponent escape unescape eval isFinite
    isNaN console SharedArrayBuffer WebAssembly ServiceWorkerGlobalScope self origin Cloudflare URL URLSearchParams URLPattern
    navigator Buffer global clearTimeout clearInterval clearImmediate constructor structuredClone reportError WorkerGlobalScope
    ExtendableEvent CustomEvent PromiseRejectionEvent FetchEvent TailEvent TraceEvent ScheduledEvent MessageEvent CloseEvent
    ErrorEvent Headers Body Request Response WebSocketPair WebSocketRequestResponsePair AbortController TextDecoder TextEncoder
    Blob Crypto SubtleCrypto CryptoKey CacheStorage Cache HTMLRewriter Performance PerformanceEntry PerformanceResourceTiming
    PerformanceObserverEntryList ReadableStreamDefaultReader ReadableStreamBYOBReader ReadableStream WritableStream
    WritableStreamDefaultWriter TransformStream ByteLengthQueuingStrategy CountQueuingStrategy CompressionStream
    DecompressionStream TextEncoderStream TextDecoderStream FixedLengthStream IdentityTransformStream ReadableStreamBYOBRequest
    ReadableStreamDefaultController ReadableByteStreamController WritableStreamDefaultController TransformStreamDefaultController
    btoa atob Navigator EventTarget addEventListener removeEventListener dispatchEvent`,
};

export const cryptoExports: Verdicts = {
  same: "randomInt randomBytes pseudoRandomBytes randomFillSync randomUUID randomUUIDv7 generateKeySync webcrypto",
  refused: "",
  late: "randomFill generateKey generateKeyPair generatePrime checkPrime hkdf pbkdf2 scrypt subtle",
  varies: `getRandomValues generateKeyPairSync generatePrimeSync publicEncrypt sign Sign createSign ECDH createECDH DiffieHellman
    createDiffieHellman DiffieHellmanGroup createDiffieHellmanGroup getDiffieHellman`,
  pure: `default Certificate Cipher Cipheriv CryptoKey Decipher Decipheriv Hash Hmac KeyObject PrivateKeyObject PublicKeyObject
    SecretKeyObject Verify X509Certificate checkPrimeSync constants createCipher createCipheriv createDecipher createDecipheriv
    createHash createHmac createPrivateKey createPublicKey createSecretKey createVerify diffieHellman fips getCipherInfo getCiphers
    getCurves getFips getHashes hash hkdfSync pbkdf2Sync privateDecrypt privateEncrypt publicDecrypt scryptSync secureHeapUsed
    setEngine setFips timingSafeEqual verify`,
};
