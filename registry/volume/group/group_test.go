package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// members reads lines of a name and the lines of its file. A bar begins [X-Cluster].
func members(t *testing.T, text string) (all []Member) {
	t.Helper()
	for line := range strings.Lines(text) {
		words := strings.Fields(strings.ReplaceAll(line, "|", "[X-Cluster]"))
		name, head := unit.Name(words[0]+".service"), "[Container]\nImage=app\n"
		if unit.MakesVolume(name) {
			head = "[Volume]\nVolumeName=" + strings.TrimSuffix(words[0], "-volume") + "\n"
		} else if strings.HasSuffix(words[0], "-pod") {
			head = "[Pod]\n"
		}
		loaded, err := container.Load(name, []byte(head+strings.Join(words[1:], "\n")+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		m, err := MemberOf(name, loaded.File)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

func describe(groups []*Group) string {
	var lines []string
	for _, g := range groups {
		line := fmt.Sprint(g.Volumes, g.Copies, g.MaxLoss, g.Fencing)
		if len(g.Portable)+len(g.Local) > 0 {
			line += fmt.Sprint(" portable", g.Portable, " local", g.Local)
		}
		if b := g.Backup(); b != nil {
			line += fmt.Sprint(" ", b.Calendars, " to ", b.Secret)
			for _, volume := range slices.Sorted(maps.Keys(b.Elsewhere)) {
				line += ", " + volume + " to " + b.Elsewhere[volume].Secret
			}
			for _, volume := range slices.Sorted(maps.Keys(b.Keep)) {
				line += fmt.Sprint(", ", volume, " keeps ", b.Keep[volume].Daily, b.Keep[volume].Weekly)
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestPartition(t *testing.T) {
	for _, tt := range []struct{ name, units, want string }{
		{"a volume keeps what any of its own units asks for", `a Volume=va:/a Volume=vb:/b Volume=vc:/c | Backup=daily BackupKeep=daily=7
			b Volume=va:/a | Backup=daily BackupKeep=weekly=4
			c Volume=vb:/b | Backup=daily
			d Volume=vc:/c Volume=vd:/d`, "[va vb vc vd] 1 1m0s none [daily] to backup, va keeps 7 4, vc keeps 7 0"},
		{"two .volume files get the strictest settings", `db Volume=base.volume:/a Volume=wal.volume:/b
			base-volume | Copies=3 MaxLoss=5min
			wal-volume | Copies=2 MaxLoss=30s`, "[base wal] 3 30s lease"},
		{"a plain volume comes along", `db Volume=main.volume:/a Volume=scratch:/b
			main-volume | Copies=2`, "[main scratch] 2 1m0s lease"},
		{"the containers of a pod", `a Pod=p.pod Volume=vx:/a | Copies=2
			b Pod=p.pod Volume=vy:/a
			p-pod`, "[vx vy] 2 1m0s lease"},
		{"MachineOf= ties", `a Volume=vx:/a | Copies=2
			b Volume=vy:/a | MachineOf=a.service`, "[vx vy] 2 1m0s lease"},
		{"a wildcard does not", `a@1 Volume=vx-%i:/a | Copies=2
			b Volume=vy:/a | MachineOf=a@*.service`, "[vx-1] 2 1m0s lease; [vy] 0 0s none"},
		{"shared volumes tie in a chain", `a Volume=vx:/a | Copies=2
			b Volume=vz:/a Volume=vy:/b | Fencing=manual
			c Volume=vx:/a Volume=vy:/b`, "[vx vy vz] 2 1m0s manual"},
		{"instances stay apart", `a@1 Volume=vx-%i:/a | Copies=2
			a@2 Volume=vx-%i:/a | Copies=2`, "[vx-1] 2 1m0s lease; [vx-2] 2 1m0s lease"},
		{"a machine's own volumes stay out", `a Volume=vx:/a | Copies=2
			b Volume=cache:/a | MachineOf=a.service Data=fresh
			c@1 Volume=each:/a | MachineOf=a.service
			d Volume=vx:/a Volume=logs:/b | Global=true`, "[vx] 2 1m0s lease"},
		{"mounts stay out", `a Volume=vx:/a Volume=ram.volume:/b Volume=disk.volume:/c | Copies=2
			ram-volume Device=tmpfs Type=tmpfs
			disk-volume Device=/dev/sdb Type=ext4`, "[vx] 2 1m0s lease portable[ram] local[disk]"},
		{"unless nothing else is asked for", `ram-volume Device=tmpfs Type=tmpfs | Copies=2`, "[ram] 2 1m0s lease"},
		{"Backup= does not shorten MaxLoss=", `a Volume=vx:/a | Backup=daily
			b Volume=vx:/a | Copies=2 MaxLoss=5min`, "[vx] 2 5m0s lease [daily] to backup"},
		{"the times of one unit add up like those of two", `a Volume=vx:/a | Backup=Mon;03:00
			b Volume=vx:/a | Backup=Mon`, "[vx] 1 1m0s none [03:00 Mon] to backup"},
		{"each series of backups keeps its repository", `a Volume=vx:/a | Backup=daily
			b Volume=vx:/a Volume=vy:/b | Backup=hourly BackupSecret=far`, "[vx vy] 1 1m0s none [daily hourly] to backup, vy to far"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all := members(t, tt.units)
			for range 2 {
				if got := describe(Partition(all)); got != tt.want {
					t.Errorf("got  %s\nwant %s", got, tt.want)
				}
				slices.Reverse(all)
			}
		})
	}
}
