/** Combines the options of a client with the variables of the command line. */

import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { ConfigurationError, messageOf } from "./errors.ts";

export interface ClientOptions {
  /** One or several nodes, also with commas. Default: `LAMINARMQ_URL`, or port 8080 of localhost. */
  url?: string | readonly string[] | undefined;
  /** Default: `LAMINARMQ_USER`. */
  user?: string | undefined;
  /** Default: the file `LAMINARMQ_PASSWORD_FILE`, or `LAMINARMQ_PASSWORD`. */
  password?: string | undefined;
  /** An OAuth token, in place of a user. Default: the file `LAMINARMQ_TOKEN_FILE`. */
  token?: string | undefined;
  /** The path of a PEM file or directory of trusted authorities. Default: `LAMINARMQ_TLS_CA`. */
  ca?: string | undefined;
  /** Seconds for which a send is repeated, and an outcome after a stop: 60, and at most 300. */
  timeout?: number | undefined;
}

/** With a user, the secret is a password, and otherwise a token. */
export interface Login {
  user: string | undefined;
  secret: string | { file: string };
}

/** Plain data, so that it can be passed to a thread. */
export interface Settings {
  urls: string[];
  login: Login | undefined;
  tls: { ca?: string[]; cert?: string; key?: string };
  timeout: number;
}

/** Seconds for which a partition is sure to recognize a repeated send. */
const TIMEOUT_MAX = 300;

export function resolveSettings(options: ClientOptions): Settings {
  const { timeout = 60 } = options;
  if (!(timeout > 0 && timeout <= TIMEOUT_MAX)) {
    throw new ConfigurationError(`the timeout is ${timeout}; use up to ${TIMEOUT_MAX} seconds`);
  }
  const tls = tlsOf(options.ca ?? variable("TLS_CA"));
  const nodes = [options.url ?? variable("URL") ?? "localhost:8080"].flat().join(",");
  const urls = urlsOf(nodes, Object.keys(tls).length > 0 || variablesAskForTls());
  return { urls, login: loginOf(options), tls, timeout };
}

/** The value of the header `Authorization`. Each call reads the file of the secret again. */
export function authorization({ user, secret }: Login): string {
  const text = typeof secret === "string" ? secret : readSecret(secret.file);
  if (user !== undefined) return `Basic ${Buffer.from(`${user}:${text}`).toString("base64")}`;
  const token = text.trim().replace(/^Bearer /i, "");
  if (/^[!-~]+$/.test(token)) return `Bearer ${token}`;
  throw new ConfigurationError("the token is empty or has invalid characters; check its source");
}

/** An empty variable counts as unset. */
function variable(name: string): string | undefined {
  const value = process.env[`LAMINARMQ_${name}`];
  return value?.trim() ? value : undefined;
}

/** A value that is not understood counts as a request for TLS, which is the safe side. */
function variablesAskForTls(): boolean {
  const isOn = (name: string, off: RegExp) => !off.test(variable(name)?.trim() ?? "");
  return (
    isOn("CLIENT_TLS", /^(|false|no|off|0)$/i) ||
    isOn("CLIENT_SECURITY", /^(|plaintext|sasl[_-]plaintext)$/i)
  );
}

/** The errors do not repeat a URL, which may contain a password. */
function urlsOf(list: string, asksForTls: boolean): string[] {
  const nodes = list.split(",").flatMap((node) => node.trim() || []);
  if (nodes.length === 0) throw new ConfigurationError("the URL is empty; name a node");
  const scheme = asksForTls || nodes.some((node) => /^https:/i.test(node)) ? "https:" : "http:";
  return nodes.map((node) => {
    const url = URL.parse(node.includes("://") ? node : `${scheme}//${node}`);
    if (url?.protocol === "http:" && scheme === "https:") {
      throw new ConfigurationError(
        "a URL has http://, but other settings ask for TLS; use https://",
      );
    }
    if (url?.protocol !== scheme || url.username || url.password || url.search) {
      const advice = "write it as http[s]://HOST:PORT[/PATH], and pass a login separately";
      throw new ConfigurationError(`a URL cannot be used; ${advice}`);
    }
    if (!/:\/\/|:\d+(\/|$)/.test(node)) url.port = "8080";
    return url.origin + url.pathname.replace(/\/+$/, "");
  });
}

function loginOf({ user, password, token }: ClientOptions): Login | undefined {
  const hasPasswordLogin = user !== undefined || password !== undefined;
  const both = "both a token and a user or password are set; remove one of the two logins";
  if (token !== undefined && hasPasswordLogin) throw new ConfigurationError(both);
  if (token !== undefined) return { user: undefined, secret: token };
  const name = user ?? variable("USER")?.trim();
  const tokenFile = hasPasswordLogin ? undefined : variable("TOKEN_FILE");
  if (tokenFile && name) throw new ConfigurationError(both);
  if (tokenFile) return { user: undefined, secret: { file: tokenFile } };
  if (name === undefined && password === undefined) return undefined;
  const file = variable("PASSWORD_FILE");
  const secret = password ?? (file ? { file } : variable("PASSWORD")?.replace(/[\r\n]+$/, ""));
  if (name && secret) return { user: name, secret };
  const names = "LAMINARMQ_USER, and LAMINARMQ_PASSWORD_FILE or LAMINARMQ_PASSWORD";
  throw new ConfigurationError(`the login lacks a user or a password; pass both, or set ${names}`);
}

function tlsOf(ca: string | undefined): Settings["tls"] {
  const cert = variable("CLIENT_TLS_CERT");
  return {
    ...(ca !== undefined && { ca: readAuthorities(ca) }),
    ...(cert && { cert: readText(cert), key: readText(variable("CLIENT_TLS_KEY") ?? cert) }),
  };
}

function readAuthorities(path: string): string[] {
  const stat = (it: string) => statSync(it, { throwIfNoEntry: false });
  const entries = () => readdirSync(path).map((name) => join(path, name));
  const files = stat(path)?.isDirectory() ? entries().filter((it) => stat(it)?.isFile()) : [path];
  const authorities = files.map(readText).filter((it) => it.includes("BEGIN CERTIFICATE"));
  if (authorities.length > 0) return authorities;
  throw new ConfigurationError(`${path} has no certificate; name the PEM file of the authority`);
}

function readSecret(path: string): string {
  const secret = readText(path).replace(/^[\r\n]+|[\r\n]+$/g, "");
  if (/^[^\r\n]+$/.test(secret)) return secret;
  throw new ConfigurationError(`${path} must have exactly one line, with only the secret`);
}

/** Drops a byte order mark. PowerShell writes files in UTF-16. */
function readText(path: string): string {
  try {
    const bytes = readFileSync(path);
    const encoding = { fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)];
    return new TextDecoder(encoding).decode(bytes);
  } catch (cause) {
    throw new ConfigurationError(`cannot read a file of the login or of TLS: ${messageOf(cause)}`);
  }
}
