package replicator

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/unit"
)

// loggingRestic appends each backup's content and tags to a file.
const loggingRestic = `#!/bin/sh
case $1 in
cat) echo '{"id": "1"}' ;;
snapshots) echo '[]' ;;
backup)
	for volume; do :; done
	if [ -e "$RESTIC_REPOSITORY/refuse-$volume" ]; then echo 'Fatal: refused' >&2; exit 1; fi
	echo "$(cat $volume/file) ${5#--tag=}" >>"$RESTIC_REPOSITORY/log"
	echo '{"snapshot_id": "1"}' ;;
esac
`

// tenMinuteCalendar stands for systemd-analyze.
const tenMinuteCalendar = `#!/bin/sh
date -u -d @$((${2#*@} / 600 * 600 + 600)) '+Next elapse: %a %F %T UTC'
`

// setRig has a set with the volumes data and logs on a, and html on c. It plays the control machine.
type setRig struct {
	*rig
	dir      string // the repository
	down     atomic.Bool
	complete []string
	// before sees each call to a primary.
	before func(*http.Request)
}

func withSet(t *testing.T, test func(*setRig)) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/restic", []byte(loggingRestic), 0o700))
	must(t, os.WriteFile(dir+"/systemd-analyze", []byte(tenMinuteCalendar), 0o700))
	must(t, os.WriteFile(dir+"/backup", []byte("RESTIC_PASSWORD=horse\nRESTIC_REPOSITORY="+dir), 0o600))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	withRig(t, func(r *rig) {
		s := &setRig{rig: r, dir: dir, before: func(*http.Request) {}}
		for name, primary := range map[string]string{"logs": "a", "html": "c"} {
			o := proto.CloneOf(r.orders["data"])
			o.Volumes = []string{name}
			o.Primary = primary
			o.Standbys = nil
			r.orders[name] = o
		}
		for _, m := range []*rigMachine{r.a, r.b, r.c} {
			m.replicator.control = s.control()
		}
		r.replicate("0")
		s.writeAll("0")
		for _, o := range r.orders {
			o.Backup = &registry.BackupOrder{Unit: dir, Secret: "backup", Calendars: []string{"*:0/10"}}
		}
		r.a.inUse = true
		r.c.inUse = true
		test(s)
		for _, m := range []*rigMachine{r.a, r.b, r.c} {
			if left, _ := filepath.Glob(m.Store.Path("pool", "*", "backup", partPrefix+"*")); len(left) > 0 {
				r.Errorf("snapshots are left: %q", left)
			}
		}
	})
}

func (s *setRig) control() *api.Client {
	routes := http.NewServeMux()
	bind(routes, repository.SightCall, func(*http.Request, repository.Sighting) (repository.Answer, error) {
		return repository.Answer{Verdict: repository.Use}, nil
	})
	bind(routes, setbackup.BeginCall, func(r *http.Request, in setbackup.Question) (out setbackup.Begun, _ error) {
		<-time.After(time.Millisecond) // all primaries have their orders by then
		if s.down.Load() {
			return out, api.NoAnswer("the cluster store is down")
		}
		return out, s.round(api.BackupRequest{Attempt: rand.Text(), Volume: in.Volume}).Scheduled(r.Context())
	})
	bind(routes, setbackup.CompleteCall, func(*http.Request, setbackup.Question) (setbackup.CompleteBackups, error) {
		if s.down.Load() {
			return setbackup.CompleteBackups{}, api.NoAnswer("the cluster store is down")
		}
		return setbackup.CompleteBackups{IDs: s.complete}, nil
	})
	return api.Within("control", routes)
}

func (s *setRig) primary(volume string) *rigMachine {
	return map[string]*rigMachine{"a": s.a, "b": s.b, "c": s.c}[s.orders[volume].Primary]
}

func (s *setRig) writeAll(text string) {
	for volume := range s.orders {
		s.primary(volume).write(volume, text)
	}
}

func (s *setRig) round(in api.BackupRequest) *setbackup.Round {
	round := &setbackup.Round{Request: in}
	for _, name := range []string{"data", "html", "logs"} {
		m := s.primary(name)
		client := api.Within(m.ID, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			<-time.After(time.Millisecond)
			s.before(r)
			if m.cut.Load() || m.ctx.Err() != nil {
				<-r.Context().Done()
				w.WriteHeader(http.StatusGatewayTimeout)
				return
			}
			m.replicator.callRoutes().ServeHTTP(w, r)
		}))
		member := &setbackup.Member{Dataset: name, Volumes: []string{name}, Machine: m.ID, Primary: client}
		round.Members = append(round.Members, member)
	}
	return round
}

// request does what clusterctl volume backup does.
func (s *setRig) request(volume string) (made api.VolumeBackups, err error) {
	in := api.BackupRequest{Attempt: rand.Text(), Volume: volume}
	made.UnderWay = true
	for made.UnderWay && err == nil {
		made, err = s.round(in).Requested(s.Context())
	}
	return made, err
}

// begin returns after the first backup, for which all three primaries ask at once.
func (s *setRig) begin() {
	s.Helper()
	s.tell()
	s.wantAfter(10*time.Second, "[data=0 html=0 logs=0] of 3")
}

// wantAfter compares the backups since its last call, by mark, with the number of volumes that each names.
func (s *setRig) wantAfter(wait time.Duration, want ...string) {
	s.Helper()
	s.pass(wait)
	log, _ := os.ReadFile(s.dir + "/log") // there may have been no backup
	must(s.T, os.RemoveAll(s.dir+"/log"))
	type mark struct {
		instant time.Time
		volumes int
	}
	byMark := map[mark][]string{}
	for line := range strings.Lines(string(log)) {
		text, tags, _ := strings.Cut(strings.TrimSpace(line), " ")
		b := restic.Snapshot{Tags: strings.Split(tags, ",")}
		m := mark{volumes: len(setbackup.VolumesIn(b.Tags))}
		if m.volumes > 0 {
			m.instant = b.Instant()
		}
		if slices.Contains(b.Tags, backupcalls.OmitsTag) {
			text += "(omits)"
		}
		byMark[m] = append(byMark[m], b.Volume()+"="+text)
	}
	var got []string
	for m, backups := range byMark {
		got = append(got, fmt.Sprint(slices.Sorted(slices.Values(backups)), " of ", m.volumes))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

func TestASetHasOneBackupAtItsTimeAndAfterAFailover(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		s.writeAll("1")
		s.wantAfter(10*time.Minute, "[data=1 html=1 logs=1] of 3")
		s.c.write("html", "2")
		s.b.inUse = true
		s.elect(s.b)
		s.wantAfter(10*time.Second, "[data=1 html=2 logs=1] of 3")
	})
}

func TestAllSnapshotsOfASetAreTakenBeforeAnyIsSent(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		s.before = func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "html/set-backup/take") {
				s.wantAfter(setbackup.TakeWait / 2)
			}
		}
		// The primary of logs is busy, as with a check, and the program writes on.
		d := s.a.replicator.find("logs")
		_, job, err := d.backups.awaitBackupJob(s.a.ctx, "logs")
		must(s.T, err)
		time.AfterFunc(time.Minute, func() {
			s.writeAll("1")
			d.backups.finishBackupJob(job)
		})
		if made, err := s.request("data"); err != nil || len(made.Backups) != 3 {
			s.Errorf("got %+v, %v", made, err)
		}
		s.wantAfter(0, "[data=0 html=0 logs=0] of 3")
	})
}

func TestAnUnreachableVolumeBlocksNoBackup(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		s.c.PowerCut()
		if made, err := s.request("data"); err != nil || !strings.Contains(made.Warning, "it lacks html: machine c") {
			s.Errorf("got %+v, %v", made, err)
		}
		s.wantAfter(0, "[data=0 logs=0] of 3")
		s.wantAfter(10*time.Minute, "[data=0 logs=0] of 3")
		s.c.launch()
		s.c.replicator.control = s.control()
		s.c.tell()
		s.wantAfter(time.Minute, "[data=0 html=0 logs=0] of 3")
	})
}

func TestAVolumeThatFailsRetriesAloneAndThenGetsItsSetBackedUp(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		must(s.T, os.WriteFile(s.dir+"/refuse-html", nil, 0o600))
		if _, err := s.request("html"); !strings.Contains(fmt.Sprint(err), "refused") {
			s.Errorf("got %v", err)
		}
		s.wantAfter(2*time.Minute, "[data=0 logs=0] of 3")
		must(s.T, os.Remove(s.dir+"/refuse-html"))
		s.wantAfter(2*time.Minute, "[data=0 html=0 logs=0] of 3", "[html=0] of 0")
	})
}

func TestASetIsBackedUpWithoutTheRegistryAndAsAWholeOnItsReturn(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.down.Store(true)
		s.tell()
		s.wantAfter(90*time.Second, "[data=0 html=0 logs=0] of 0")
		s.down.Store(false)
		s.wantAfter(2*time.Minute, "[data=0 html=0 logs=0] of 3")
	})
}

func TestASnapshotIsSentAlthoughItsRoundBreaksOff(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.before = func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/send") {
				r.URL.Path = "/lost"
			}
		}
		s.tell()
		s.wantAfter(setbackup.RoundMax / 2)
		s.wantAfter(setbackup.RoundMax, "[data=0 html=0 logs=0] of 3")
	})
}

func TestABackupThatOmitsFilesSaysSo(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		must(s.T, s.c.Write(s.c.Store.Volumes().Dir("html")+"/"+hostsim.LongName, "deep", true))
		if made, err := s.request("data"); !strings.Contains(made.Warning, "the backup of html lacks a path of over") {
			s.Errorf("got %+v, %v", made, err)
		}
		s.wantAfter(0, "[data=0 html=0(omits) logs=0] of 3")
	})
}

func TestAFileThatCameAndWentRaisesNoAlarm(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.c.inUse = false
		s.a.inUse = false
		s.tell()
		s.until("a backup is due", func() bool { return s.c.report("html").Backup.GetDueUnixMs() != 0 })
		must(s.T, os.Remove(s.c.file("html")))
		s.c.inUse = true
		s.a.inUse = true
		s.tell()
		s.wantAfter(10*time.Second, "[data=0 logs=0] of 2")
		if state := s.c.report("html").Backup; state.Failure != "" || state.DueUnixMs != 0 {
			s.Errorf("the empty volume reports %v", state)
		}
		s.c.write("html", "1")
		s.wantAfter(10*time.Second, "[data=0 html=1 logs=0] of 3")
	})
}

func TestExpiryKeepsTheCompleteBackupsOfASet(t *testing.T) {
	withSet(t, func(s *setRig) {
		var series []restic.Snapshot
		for day := range 6 {
			tags := []string{"data", setbackup.Tag([]string{"data", "html"})}
			at := time.Now().AddDate(0, 0, day-6)
			series = append(series, restic.Snapshot{ID: fmt.Sprint(day), Time: at, Tags: tags})
		}
		d := s.a.replicator.find("data")
		want := func(name, want string) {
			ids, err := d.backups.expiredInSet(s.a.ctx, *d.next.Load(), series, unit.BackupKeep{Daily: 2})
			if got := fmt.Sprint(ids, err); !strings.HasPrefix(got, want) {
				s.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
		s.complete = strings.Fields("0 1 2 3 4 5")
		want("all are complete", "[3 2 1 0] <nil>")
		s.complete = strings.Fields("0 1 2")
		want("html has been away for days", "[3 0] <nil>")
		s.down.Store(true)
		want("it is not known", "[] find the complete backups")
	})
}

func TestABackupOfTheSetFollowsATakeOver(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		_, err := s.c.replicator.find("html").backups.backUpNow(s.c.ctx, api.BackupRequest{Volume: "html", TakeOver: true})
		must(s.T, err)
		s.wantAfter(10*time.Second, "[data=0 html=0 logs=0] of 3", "[html=0] of 0")
	})
}
