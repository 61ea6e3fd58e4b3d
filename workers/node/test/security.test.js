/** The variables name a broker with TLS, its authority, and the login of a super user. */

import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, test } from "node:test";
import { inspect } from "node:util";
import { BrokerError, Client, ConfigurationError, send, TlsError, Worker } from "../src/index.ts";
import { BROKER, collect } from "./support.js";

const { TEST_PASSWORD, TEST_TOKEN, TEST_OTHER_CA, TEST_PLAIN_URL } = process.env;
const directory = mkdtempDisposableSync(`${tmpdir()}/laminarmq-`);
after(() => directory.remove());

/** A client for which these variables are changed. */
function clientWith(variables, options) {
  const before = { ...process.env };
  for (const [name, value] of Object.entries(variables)) process.env[`LAMINARMQ_${name}`] = value;
  try {
    return new Client(options);
  } finally {
    for (const name of Object.keys(variables)) delete process.env[`LAMINARMQ_${name}`];
    Object.assign(process.env, before);
  }
}

function write(name, content) {
  writeFileSync(`${directory.path}/${name}`, content);
  return `${directory.path}/${name}`;
}

async function bothFail(client, error) {
  await assert.rejects(client.send("mails", "a"), error);
  await assert.rejects(new Worker("mails", () => {}, { client }).run(), error);
}

test("the variables give the authority and the login", async (t) => {
  await send("mails", "a");
  assert.equal((await collect(t, "mails", 1))[0].text(), "a");
});

test("each form of a password logs in, and none is printed", async () => {
  const utf16 = write("utf16", Buffer.from(`\ufeff${TEST_PASSWORD}\r\n`, "utf16le"));
  for (const client of [
    clientWith({ PASSWORD_FILE: utf16, PASSWORD: "wrong" }),
    clientWith({ PASSWORD_FILE: "", PASSWORD: `${TEST_PASSWORD}\n` }),
    clientWith({ USER: "other" }, { user: "admin", password: TEST_PASSWORD }),
    new Client({ url: new URL(BROKER).host }),
  ]) {
    await client.send("mails", "a");
    const printed = inspect([client, new Worker("q", () => {}, { client })], { showHidden: true });
    assert.ok(!printed.includes(TEST_PASSWORD));
  }
});

test("the file of a token is read again after a failed login", async () => {
  const client = clientWith({ USER: "", TOKEN_FILE: write("token", "expired\n") });
  await assert.rejects(client.send("mails", "a"), { status: 401 });
  write("token", `${TEST_TOKEN}\n`);
  // The user of the token has no rights.
  await assert.rejects(client.send("mails", "a"), { status: 403 });
});

test("a wrong login, a missing right and an untrusted certificate fail at once", async () => {
  await Promise.all([
    bothFail(new Client({ password: "wrong" }), { constructor: BrokerError, code: "login_failed" }),
    bothFail(new Client({ token: TEST_TOKEN }), { constructor: BrokerError, status: 403 }),
    bothFail(new Client({ ca: TEST_OTHER_CA }), { constructor: TlsError, message: /TLS_CA/ }),
  ]);
  const withoutTls = new Client({ url: TEST_PLAIN_URL.replace("http:", "https:") });
  await assert.rejects(withoutTls.send("mails", "a"), TlsError);
});

test("settings that are unsafe or incomplete are rejected, without their secrets", () => {
  for (const [variables, options] of [
    [{}, { url: TEST_PLAIN_URL }],
    [{ TLS_CA: "" }, { url: [BROKER, TEST_PLAIN_URL] }],
    [{ TLS_CA: "", CLIENT_TLS: "true" }, { url: TEST_PLAIN_URL }],
    [{ TLS_CA: "", CLIENT_SECURITY: "SASL_SSL" }, { url: TEST_PLAIN_URL }],
    [{}, { url: BROKER.replace("//", "//admin:hunter2@") }],
    [{ PASSWORD_FILE: write("lines", "hunter2\nhunter2\n") }, {}],
    [{ PASSWORD_FILE: "" }, {}],
    [{}, { token: "hunter2\nhunter2" }],
    [{}, { ca: write("empty", "") }],
    [{}, { timeout: 301 }],
  ]) {
    const isClear = (it) => it instanceof ConfigurationError && !inspect(it).includes("hunter2");
    assert.throws(() => clientWith(variables, options), isClear);
  }
});
