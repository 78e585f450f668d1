// Rewrites the labels that Inferno has cut off: a method loses its type first, and a label of fewer than `fewest_letters`
// is removed.
const set_labels = update_text_for_elements;
update_text_for_elements = (frames) => {
  set_labels(frames);
  for (const frame of frames) {
    const label = find_child(frame, "text");
    if (!label.textContent.endsWith("..")) continue;
    const room = label.textContent.length;
    const name = find_child(frame, "title").textContent.replace(/ \([^(]*\)$/, "").split("::").pop();
    if (name.length <= room) label.textContent = name;
    else label.textContent = room - 2 < fewest_letters ? "" : name.slice(0, room - 2) + "..";
  }
};
