// Builds elements, and updates them in place. All data reaches the page as text nodes, never as HTML.

export function el(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node[name] = value;
    else if (name === "style") Object.assign(node.style, value);
    else if (value !== false && value !== null && value !== undefined) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false && child !== ""));
  return node;
}

// Gives an element this content. A node that stays is changed in place, so that a click, the focus and a selection
// survive. Siblings that come and go need a `data-key`.
export const show = (place, ...children) => patchChildren(place, el("div", {}, children));

const kind = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;

const isSelected = (node) => !getSelection().isCollapsed && getSelection().containsNode(node, true);

function patchChildren(place, fresh) {
  const unused = new Map();
  for (const node of place.childNodes) unused.set(kind(node), [...(unused.get(kind(node)) ?? []), node]);
  const wanted = [...fresh.childNodes].map((node) => {
    const old = unused.get(kind(node))?.shift();
    if (old) patch(old, node);
    return old ?? node;
  });
  [...unused.values()].flat().forEach((node) => node.remove());
  wanted.forEach((node, at) => {
    const here = () => place.childNodes[at] ?? null;
    if (here() === node) return;
    // A node that moves loses the focus and the selection, so its siblings move instead.
    const isInUse = node.parentNode === place && (node.contains(document.activeElement) || isSelected(node));
    if (!isInUse) place.insertBefore(node, here());
    while (here() !== node) place.append(here());
  });
}

function patch(old, fresh) {
  if (old.nodeType === Node.TEXT_NODE) return patchText(old, fresh.data);
  // A value that changes with each commit stands still while the user copies it.
  if (old.hasAttribute("data-copied") && isSelected(old)) return;
  // The user opens and closes the details. The content security policy refuses a style as an attribute.
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (name === "style") old.style.cssText = fresh.style.cssText;
    else if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  old.onclick = fresh.onclick;
  patchChildren(old, fresh);
}

// Replaces only the characters that differ, which keeps a selection of the others.
function patchText(node, text) {
  const old = node.data;
  if (old === text) return;
  let [head, tail] = [0, 0];
  const shorter = Math.min(old.length, text.length);
  while (head < shorter && old[head] === text[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
  node.replaceData(head, old.length - head - tail, text.slice(head, text.length - tail));
}
