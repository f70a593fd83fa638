// Calls the API.

// A stream that is silent for this long is opened again.
const SILENCE_MS = 8000;

export const clusterPath = (name) => `v1/clusters/${encodeURIComponent(name)}`;

// `code` is missing if the answer is not a manager's, such as a reverse proxy's error page.
export class ApiError extends Error {
  constructor(status, { code, message }) {
    super(message);
    Object.assign(this, { status, code });
  }
}

export async function request(path, { body, signal, tag } = {}) {
  const token = sessionStorage.getItem("token");
  const headers = { ...(token && { Authorization: `Bearer ${token}` }), ...(body && { "Content-Type": "application/json" }), ...(tag && { "If-Match": tag }) };
  const response = await fetch(path, { method: body ? "POST" : "GET", headers, body: body && JSON.stringify(body), signal });
  if (response.ok) return response;
  const error = await response.json().catch(() => ({}));
  throw new ApiError(response.status, error?.message ? error : { message: `The answer was HTTP status ${response.status}.` });
}

// A frozen manager must not use up the browser's six connections.
export const get = async (path) => (await request(path, { signal: AbortSignal.timeout(SILENCE_MS) })).json();

export const explain = (error) => (error instanceof ApiError ? error.message : "The manager does not answer.");

// Calls `onEvent` for each server-sent event until the stream ends. EventSource cannot send a token.
export async function listen(path, signal, onEvent) {
  const silence = new AbortController();
  let timer;
  const expectMore = () => {
    clearTimeout(timer);
    timer = setTimeout(() => silence.abort(), SILENCE_MS);
  };
  expectMore();
  const response = await request(path, { signal: AbortSignal.any([signal, silence.signal]) });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    expectMore();
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    const newest = lines.findLast((line) => line.startsWith("data:"));
    if (newest) onEvent(JSON.parse(newest.slice(5)));
  }
}
