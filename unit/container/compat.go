package container

import "bytes"

// IsWrittenAs says whether a unit file on a machine stands for the same service as Text.
// Older release: before 0.5, a command of its own removed the previous container. That is no
// reason to stop a unit which could be reloaded.
func (l *Loaded) IsWrittenAs(written []byte) bool {
	return bytes.Equal(l.Text, written) || bytes.Equal(l.Text, withoutRemoval(written))
}

// withoutRemoval translates a text that a release before 0.5 has rendered. The user's part stays.
func withoutRemoval(text []byte) []byte {
	const (
		removal = "ExecStartPre=-" + Program + " rm --force "
		start   = "ExecStart=" + Program + " "
	)
	at := bytes.LastIndex(text, []byte(standsBefore(Section)))
	if at < 0 {
		return text
	}
	translated := bytes.Clone(text[:at])
	for line := range bytes.Lines(text[at:]) {
		if rest, isStart := bytes.CutPrefix(line, []byte(start+"run")); isStart {
			translated = append(translated, start+runReplacing...)
			translated = append(translated, rest...)
		} else if !bytes.HasPrefix(line, []byte(removal)) {
			translated = append(translated, line...)
		}
	}
	return translated
}
