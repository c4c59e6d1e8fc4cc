package main

// The width of a value in weir shadow diff, and how much of it precedes the first difference.
const shadowCellRunes, shadowContextRunes = 40, 20

// excerpts shortens two values to the part where they first differ.
func excerpts(baseline, shadow string) (string, string) {
	a, b := []rune(baseline), []rune(shadow)
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	from := max(0, min(same-shadowContextRunes, max(len(a), len(b))-shadowCellRunes))
	cut := func(value []rune) string {
		to := min(len(value), from+shadowCellRunes)
		text := string(value[from:to])
		if from > 0 {
			text = "…" + text
		}
		if to < len(value) {
			text += "…"
		}
		return text
	}
	return cut(a), cut(b)
}
