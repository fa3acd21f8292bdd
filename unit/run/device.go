package run

import (
	"errors"
	"fmt"
	"strings"
)

// Device is a device of the machine, or a directory of them.
type Device struct {
	Source          string
	Target          string
	Optional        bool // it is left out where the machine doesn't have it
	NoRead, NoWrite bool
}

// Device reads a value of --device: FROM[:TO[:rwm]], with podman's - in front of a
// device that need not be there.
func (r Reader) Device(s string) (Device, error) {
	rest, optional := strings.CutPrefix(s, "-")
	part := strings.Split(rest, ":")
	d := Device{Source: part[0], Target: part[0], Optional: optional}
	access := ""
	switch {
	case len(part) == 2 && part[1] != "" && part[1][0] != '/' && !r.open(part[1]):
		access = part[1]
	case len(part) == 2:
		d.Target = part[1]
	case len(part) == 3:
		d.Target, access = part[1], part[2]
	}
	switch {
	case r.open(s):
		return d, nil
	case !strings.HasPrefix(rest, "/") && strings.Contains(rest, "/") && strings.Contains(rest, "="): // vendor.com/class=name
		return d, errors.New("it is a name of the Container Device Interface, and " + devices)
	case len(part) > 3 || !strings.HasPrefix(d.Source, "/dev/") || d.Target == "":
		return d, errors.New("it is not a device; write its path, as in /dev/net/tun, or /dev/A:/dev/B; put - in front if it is optional")
	case access == "":
	case strings.Trim(access, "rwm") != "":
		return d, fmt.Errorf("access %s is not known; write r, w or rw", access)
	default: // m allows mknod(2) of a node that is there already
		d.NoRead, d.NoWrite = !strings.Contains(access, "r"), !strings.Contains(access, "w")
	}
	switch name := OwnDevice(d.Target); {
	case name != "" && d.Target == d.Source:
		return d, fmt.Errorf("%s: each container has its own; leave it out", d.Source)
	case name != "":
		return d, fmt.Errorf("%s: %s is reserved in the container; choose another path: --device=%s:/dev/NAME", d.Target, name, d.Source)
	}
	return d, r.checkTarget(d.Target)
}
