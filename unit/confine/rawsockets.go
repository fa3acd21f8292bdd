package confine

import "strings"

// checkRawSockets restricts NET_RAW on the default bridge. All sets share that bridge, and a raw
// socket can answer for any address on it.
func (c *checker) checkRawSockets(flags []word, line int) {
	dropsAll, added := false, false
	for _, w := range flags {
		name, value := w.flag()
		capability := strings.ToUpper(value.text)
		isRaw := strings.TrimPrefix(capability, "CAP_") == "NET_RAW"
		switch {
		case name == "network", name == "cap-drop" && isRaw:
			return
		case name == "cap-drop" && capability == "ALL":
			dropsAll = true
		case name == "cap-add" && isRaw:
			added, line = true, w.line
		}
	}
	if added || !dropsAll {
		c.restrict(line, "with NET_RAW on the default bridge, it can forge the addresses of other containers", "write DropCapability=NET_RAW, or use a .network file of the application")
	}
}
