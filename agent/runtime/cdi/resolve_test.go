package cdi

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestResolve(t *testing.T) {
	for _, row := range []struct{ name, edits, want string }{
		{"the last node at a path wins", "deviceNodes: [{path: /dev/a, hostPath: /dev/null}, {path: /dev/a, hostPath: /dev/zero, permissions: r}]", "[{Source:/dev/zero Target:/dev/a Optional:false NoRead:false NoWrite:true Ownership:<nil>"},
		{"group 0 is ignored", "additionalGids: [0, 44, 44]", "Groups:[44]"},
		{"a tmpfs", "mounts: [{hostPath: tmpfs, containerPath: /t, type: tmpfs, options: [size=1m]}]", "[{Target:/t Options:exec,size=1m}]"},
		{"stale numbers", "deviceNodes: [{path: /dev/null, major: 195}]", "it is c 1:3"},
		{"another type", "deviceNodes: [{path: /dev/null, type: b}]", "it is c 1:3"},
		{"a missing node", "deviceNodes: [{path: /dev/no-such}]", "node /dev/no-such: no such file"},
		{"a missing library", "mounts: [{hostPath: /no/such.so, containerPath: /a}]", "/no/such.so: no such file"},
		{"another file system", "mounts: [{hostPath: /tmp, containerPath: /a, type: nfs}]", "type nfs is not supported"},
		{"another option", "mounts: [{hostPath: /tmp, containerPath: /a, options: [bind, suid]}]", "option suid is not supported"},
		{"a timeout of zero", "hooks: [{hookName: prestart, path: /h, timeout: 0}]", "prestart hook /h: its timeout is 0"},
		{"cache allocation", "intelRdt: {closID: a}", "intelRdt is not supported"},
		{"network devices", "netDevices: [{hostInterfaceName: a, name: b}]", "netDevices are not supported"},
		{"the device's own file is broken", "frob: 1", "describe no device; CDI file"},
	} {
		dir := t.TempDir()
		text := "cdiVersion: 1.1.0\nkind: a.com/b\ndevices: [{name: c, containerEdits: {" + row.edits + "}}]\n"
		if err := os.WriteFile(dir+"/a.yaml", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		e, err := Resolve([]string{dir}, []string{"a.com/b=c"})
		if got := fmt.Sprintf("%+v %v", e, err); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}
