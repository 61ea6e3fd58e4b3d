/** The base of the errors that this package throws. */
export class LaminarmqError extends Error {
  override name = "LaminarmqError";
  /** Whether the queue may have the job of a failed `send`, so that another one may duplicate it. */
  mayBeStored = false;
}

/** An option or a variable cannot be used. */
export class ConfigurationError extends LaminarmqError {
  override name = "ConfigurationError";
}

/** The certificate of a node is not trusted, or the node has no TLS. Waiting does not help. */
export class TlsError extends LaminarmqError {
  override name = "TlsError";
}

/** No node has served the request in time. */
export class UnavailableError extends LaminarmqError {
  override name = "UnavailableError";
}

export interface Problem {
  status: number;
  code: string;
  detail: string;
}

/** The broker, or a proxy before it, has responded with an error. */
export class BrokerError extends LaminarmqError implements Problem {
  override name = "BrokerError";
  readonly status: number;
  /** The cause, such as `unknown_queue`. It is `invalid_response` if the broker is not the author. */
  readonly code: string;
  readonly detail: string;
  /** Seconds to wait before a repetition, or 0. */
  retryAfter = 0;

  constructor({ status, code, detail }: Problem) {
    super(`${detail} (status ${status}, ${code})`);
    this.status = status;
    this.code = code;
    this.detail = detail;
    this.mayBeStored = status >= 500 && status !== 507;
  }
}

/** 408 is the response to a sender whose event loop was blocked in the middle of a request. */
const TRANSIENT_STATUSES = new Set([408, 429, 502, 503, 504]);

export function isTransient(error: unknown): error is LaminarmqError {
  if (error instanceof BrokerError) return TRANSIENT_STATUSES.has(error.status);
  return error instanceof UnavailableError;
}

/** A worker outlasts more than a sender does: any fault of a node, and a full disk. */
export function isOutage(error: unknown): boolean {
  return isTransient(error) || (error instanceof BrokerError && error.status >= 500);
}

export function hasCode(error: unknown, ...codes: string[]): error is BrokerError {
  return error instanceof BrokerError && codes.includes(error.code);
}

export function messageOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(messageOf).join(", ");
  return error instanceof Error ? error.message : String(error);
}
