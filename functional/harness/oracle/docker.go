package oracle

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/functional/lab"
)

// protectHost keeps dockerd from the settings that a lab machine shares with its host.
const protectHost = "for d in kernel vm fs; do mount -o bind,ro /proc/sys/$d /proc/sys/$d; done\n"

// dockerScript starts dockerd. By default, it would ask a public name server, and have room for 30 networks.
const dockerScript = `
ln -sf /srv/docker/* /usr/bin/
install -D /etc/nsrun/registry-ca.crt /etc/docker/certs.d/` + registry + `ca.crt
echo '{"dns": ["127.0.0.1"], "default-address-pools": [{"base": "10.201.0.0/16", "size": 24}]}' >/etc/docker/daemon.json
cat >/etc/systemd/system/oracle-docker.service <<END
[Service]
Type=notify
Environment=PATH=/srv/docker:/usr/sbin:/usr/bin
ExecStart=/srv/docker/dockerd --group root --exec-opt native.cgroupdriver=cgroupfs
TimeoutSec=10min
Delegate=yes
KillMode=mixed
TasksMax=infinity
[Install]
WantedBy=multi-user.target
END
systemctl enable -q --now oracle-docker || { journalctl -n 20 -u oracle-docker; exit 1; }
docker --version`

// Docker runs a batch with docker compose, in a bare lab of one machine. programs is the
// directory with dockerd, its helpers and docker-compose.
func Docker(ctx context.Context, b Batch, programs string) (map[string]*Result, error) {
	r := &run{Batch: b, compose: "docker-compose --progress quiet", ready: "systemctl is-active oracle-docker"}
	r.isExpected = hasRestarted
	if err := r.install(ctx, protectHost); err != nil {
		return nil, err
	}
	version, err := r.startDockerd(ctx, "m1", programs)
	if err != nil {
		return nil, err
	}
	r.Log(version)
	for _, command := range externals(b.Projects) {
		if _, err := r.shell(ctx, "m1", command); err != nil {
			r.Log(err.Error()) // the project that needs it fails
		}
	}
	return r.steps(ctx)
}

// StartDocker starts dockerd on all machines of a bare lab, with the programs in /srv/docker.
func StartDocker(ctx context.Context, l *lab.Lab, programs string) error {
	r := &run{Batch: Batch{Lab: l, Timeout: 2 * time.Minute}}
	machines, err := l.Status()
	if err != nil {
		return err
	}
	protect := fmt.Sprintf("mkdir %s; printf %%s %s >%[1]s/early.sh", home, quote(protectHost)) + earlyScript
	for _, m := range machines {
		if _, err := r.shell(ctx, m.Name, protect); err != nil {
			return err
		}
		if _, err := r.startDockerd(ctx, m.Name, programs); err != nil {
			return err
		}
		programs = r.onHost(m.Name, "/srv/docker") // the next machine can link these, even if they are copies
	}
	return nil
}

// startDockerd links the programs if it can, so that machines share their pages, as they share clusterd's.
func (r *run) startDockerd(ctx context.Context, machine, programs string) (version string, err error) {
	to := r.onHost(machine, "/srv/docker")
	if exec.CommandContext(ctx, "cp", "-rlT", programs, to).Run() != nil {
		if err := os.CopyFS(to, os.DirFS(programs)); err != nil {
			return "", err
		}
	}
	if version, err = r.shell(ctx, machine, dockerScript); err != nil {
		return "", fmt.Errorf("start dockerd: %w", err)
	}
	return version, nil
}

// hasRestarted says whether the services with a policy are back after a crash. With docker, each
// other step is complete when its command returns, or when dockerd is ready.
func hasRestarted(m *member, step Step) bool {
	return step != Crash || !slices.ContainsFunc(m.services(), func(s types.ServiceConfig) bool {
		policy := s.Restart
		if s.Deploy != nil && s.Deploy.RestartPolicy != nil {
			policy = s.Deploy.RestartPolicy.Condition
		}
		restarts := !slices.Contains([]string{"", "no", "none"}, policy)
		return restarts && m.History[Crash][running(s.Name)] != m.History[Write][running(s.Name)]
	})
}

// externals returns the commands that create the networks and volumes that projects expect.
func externals(projects []*Project) (commands []string) {
	for _, p := range projects {
		for _, n := range p.model.Networks {
			if n.External {
				commands = append(commands, "docker network create -- "+quote(n.Name))
			}
		}
		for _, v := range p.model.Volumes {
			if v.External {
				commands = append(commands, "docker volume create -- "+quote(v.Name))
			}
		}
	}
	slices.Sort(commands)
	return slices.Compact(commands)
}
