package imagevolumes

import (
	"bytes"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

var startTimeoutLine = lazy.Regexp(`(?m)^TimeoutStartSec=(\d+)\n`)

// cutStartTimeout removes Notify=healthy and TimeoutStartSec= from a stored text that has them for
// service_healthy, and returns the time limit. They alone are no reason for a restart that
// empties a VOLUME.
func cutStartTimeout(text []byte) (rest []byte, timeout string) {
	const notify = "\nNotify=healthy\n"
	found := startTimeoutLine().FindSubmatch(text)
	if found == nil || !bytes.Contains(text, []byte(notify)) {
		return text, ""
	}
	rest = bytes.Replace(startTimeoutLine().ReplaceAll(text, nil), []byte(notify), []byte("\n"), 1)
	return bytes.Replace(rest, []byte("\n[Service]\n\n"), []byte("\n"), 1), string(found[1])
}
