package oracle

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// earlyScript checks that the lab is closed, and runs early.sh now and at each boot.
const earlyScript = `
[ -z "$(ip route show default; ip -6 route show default)" ] || { echo the lab has a default route; exit 1; }
cd /etc/systemd/system
cat >oracle-early.service <<END
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -e ` + home + `/early.sh
[Install]
RequiredBy=sysinit.target
END
systemctl enable --now oracle-early`

// machineScript also starts the machine's probe.
const machineScript = earlyScript + `
cat >oracle-probe.service <<END
[Service]
Environment=` + containerview.Identity + "=" + machineIdentity + `
ExecStart=` + home + `/probe serve
[Install]
WantedBy=multi-user.target
END
systemctl enable --now oracle-probe`

// install brings images, probes and projects into the lab. Machines run the script early at each boot.
func (r *run) install(ctx context.Context, early string) error {
	r.members = newMembers(r.Projects)
	program, err := os.ReadFile(r.Probe)
	if err != nil {
		return err
	}
	all, err := images(program, r.Projects)
	if err != nil {
		return err
	}
	if err := r.Lab.Push(ctx, all); err != nil {
		return err
	}
	machines, err := r.Lab.Status()
	if err != nil {
		return err
	}
	for _, m := range machines {
		script := fmt.Sprintf("mkdir %s; cd %[1]s; cp ../probe .; printf %%s %s >early.sh", home, quote(early+r.keepHostPaths()))
		if err := os.WriteFile(r.onHost(m.Name, "/srv/probe"), program, 0o755); err != nil {
			return err
		}
		if _, err := r.shell(ctx, m.Name, script+machineScript); err != nil {
			return err
		}
	}
	for _, m := range r.members {
		if err := os.CopyFS(r.onHost("m1", path.Join(home, m.Name)), os.DirFS(m.Root)); err != nil {
			return err
		}
		script := "cd " + quote(m.dir()) + "; chmod -R u=rwX,go=rX " + path.Join(home, m.Name)
		for _, v := range m.model.Volumes {
			if strings.Contains(v.DriverOpts["o"], "bind") { // docker expects that directory
				script += "; mkdir -p -- " + quote(path.Clean(v.DriverOpts["device"]))
			}
		}
		if !m.foreign {
			script += "; [ ! -e setup.sh ] || . ./setup.sh"
		}
		if _, err := r.shell(ctx, "m1", script); err != nil {
			return fmt.Errorf("set up %s: %w", m.Name, err)
		}
	}
	return r.writeOverrides(1)
}

// keepHostPaths returns a script that puts directories such as /mnt on a machine's disk: the root
// of a lab machine is a tmpfs, which a reboot empties.
func (r *run) keepHostPaths() (script string) {
	known := strings.Fields("bin etc home lib root run sbin srv tmp usr var")
	for _, p := range r.Projects {
		for _, s := range p.services() {
			for _, m := range p.mounts(s) {
				if m.isOfMachine() && !slices.Contains(known, topOf(m.source)) {
					known = append(known, topOf(m.source))
					script += fmt.Sprintf("mkdir -p /var/tops/%s /%[1]s; mount --bind /var/tops/%[1]s /%[1]s\n", quote(topOf(m.source)))
				}
			}
		}
	}
	return script
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
