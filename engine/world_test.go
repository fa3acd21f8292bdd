package engine

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// world is a registry built from sentences, one a line:
//
//	restored
//	machine m1 [region=eu] [dead|unregistered] [cordoned] [drained [overdue]] [wishes] [runs:252.1] [arch:arm64]
//	  [fences] [previous|ancient] [GiB:4] [tasks:100]
//	drain m1 | restore m1
//	reboot m1 waiting
//	away m1 | shutdown m1 | confirmed m1
//	unit web.service launched [g3] [needs:254] [wish:m2] [was:Priority=1] [file=TEXT] [Requires=db.service] [Conflicts=db.service] [Global=yes] ...
//	limit shop 4G, for units with set:shop [restored]
//	controls m1 | keep-off shop, from control machines
//	deployed shop, by a deployer
//	floor, raised to this release
//	enabled [edge=yes] | disabled, the ingress
//	network shop.network usable | full WHY | problem WHY
//	slice shop.network m1
//	tunnel m1 [shop.network [REFUSAL]]
//	volume m1 pgdata [db.service] ...
//	has m1 [/srv/a] [/srv/b:empty] [/srv/c:unknown] ..., in answer to all probes so far
//	assigned m1 web.service launched [g3] [old]
//	observed m1 web.service active [g3] [unclaimed] [gone] [past] [old] [health=...] [reason=...] [restarts=1]
type world struct {
	t     testing.TB
	store *mem.Store
	known map[string]registry.Revision // what feed has told
	log   *slog.Logger
}

// start is the moment the tests begin at.
var start = time.Unix(1700000000, 0)

func newWorld(t testing.TB, text string) *world {
	t.Helper()
	w := &world{t: t, store: mem.New(mem.Options{}), known: map[string]registry.Revision{},
		log: slog.New(slog.NewTextHandler(io.Discard, nil))}
	w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 1})
	w.say(text)
	return w
}

func (w *world) commit(ops ...registry.Op) {
	w.t.Helper()
	if _, err := w.store.Commit(context.Background(), nil, ops); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) put(key string, m registry.Message) {
	w.t.Helper()
	w.commit(registry.Op{Key: key, Value: registry.Encode(m)})
}

func (w *world) remove(key string) {
	w.t.Helper()
	w.commit(registry.Op{Delete: registry.Single(key)})
}

func (w *world) records(r registry.Range) []registry.Record {
	w.t.Helper()
	s, err := w.store.Range(context.Background(), r)
	must(w.t, err)
	return s.Records
}

// say adds to the world what the sentences say.
func (w *world) say(text string) {
	w.t.Helper()
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		switch words[0] {
		case "restored": // what was said before came with a backup
			w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 2})
		case "machine":
			w.machine(words[1], words[2:])
		case "away", "shutdown":
			w.put(registry.AwayKey(registry.MachineID(words[1])),
				&registry.Away{SinceUnixMs: start.UnixMilli(), Shutdown: words[0] == "shutdown", Incarnation: "boot1"})
			w.remove(registry.AliveKey(registry.MachineID(words[1])))
		case "confirmed":
			w.put(registry.AwayKey(registry.MachineID(words[1])),
				&registry.Away{SinceUnixMs: start.UnixMilli(), Shutdown: true, ConfirmedBy: "root"})
		case "drain", "restore":
			w.put(registry.SettingsKey(registry.MachineID(words[1])), &registry.Settings{Drain: words[0] == "drain"})
		case "reboot": // m1 in its order: waiting, leaving, down or back
			w.put(registry.RebootKey(registry.MachineID(words[1])), &registry.Reboot{Incarnation: "boot1", Who: "root",
				Phase: registry.RebootPhase(registry.RebootPhase_value["REBOOT_"+strings.ToUpper(words[2])])})
		case "dies":
			w.remove(registry.AliveKey(registry.MachineID(words[1])))
		case "returns":
			w.put(registry.AliveKey(registry.MachineID(words[1])), &registry.Alive{Incarnation: words[2]})
		case "removed":
			w.remove(registry.MachineKey(registry.MachineID(words[1])))
		case "unit":
			w.unit(words[1], words[2], words[3:])
		case "assigned":
			w.assigned(registry.MachineID(words[1]), unit.Name(words[2]), words[3], words[4:])
		case "observed":
			w.observed(registry.MachineID(words[1]), unit.Name(words[2]), words[3], words[4:])
		case "volume":
			w.put(registry.VolumeKey(registry.MachineID(words[1]), words[2]), &registry.Volume{Units: words[3:]})
		case "missing":
			v := &registry.Volume{Units: words[3:], Disk: 1, Missing: true}
			w.put(registry.VolumeKey(registry.MachineID(words[1]), words[2]), v)
		case "has":
			w.findings(registry.MachineID(words[1]), words[2:])
		case "network":
			n := &registry.Network{}
			if text := strings.Join(words[3:], " "); words[2] == "full" {
				n.Full = text
				n.Shortage = registry.Shortage_SHORTAGE_REPORTS
			} else if words[2] == "problem" {
				n.Problem = text
			}
			w.put(registry.NetworkKey(unit.Network(words[1])), n)
		case "slice":
			w.put(registry.SubnetKey(unit.Network(words[1]), registry.MachineID(words[2])), &registry.MachineSubnet{})
		case "tunnel":
			t := &registry.Tunnel{}
			if len(words) > 2 {
				t.Networks = []*registry.HeldNetwork{{Name: words[2], Refusal: strings.Join(words[3:], " ")}}
			}
			w.put(registry.TunnelKey(registry.MachineID(words[1])), t)
		case "limit":
			bytes, _ := unit.ParseBytes(words[2])
			w.put(registry.GrantKey(words[1]), &registry.Grant{MemoryBytes: bytes})
		case "keep-off":
			w.put(registry.GrantKey(words[1]), &registry.Grant{WorkersOnly: true})
		case "controls":
			w.put(registry.MemberKey(registry.MachineID(words[1])), &registry.Member{Promoted: true})
		case "deployed":
			w.put(registry.DeployedKey(words[1]), &registry.Owner{Set: words[1]})
		case "floor":
			w.put(registry.MinVersionKey, &registry.MinVersion{Release: uint32(version.Current)})
		case "enabled":
			w.put(registry.IngressKey, &registry.Ingress{Metadata: strings.Join(words[1:], " ")})
		case "disabled":
			w.remove(registry.IngressKey)
		case "garbage":
			w.commit(registry.Op{Key: words[1], Value: []byte("\xff\xfenot a record")})
		default:
			w.t.Fatalf("no such sentence: %s", line)
		}
	}
}

func (w *world) machine(name string, words []string) {
	id := registry.MachineID(name)
	rec := &registry.Machine{Hostname: name, Metadata: map[string]string{}, Facts: map[string]string{}}
	settings := &registry.Settings{}
	alive, registered := true, true
	release := version.Current
	for _, word := range words {
		switch key, value, pair := strings.Cut(word, "="); {
		case pair:
			rec.Metadata[key] = value
		case word == "dead":
			alive = false
		case word == "unregistered":
			registered = false
		case word == "cordoned":
			settings.Cordon = true
		case word == "drained":
			settings.Drain = true
		case word == "overdue": // the deadline of its drain has passed
			settings.DrainDeadlineUnixMs = 1
		case word == "wishes": // to be rebooted, and may be
			rec.RebootsNow = true
		case strings.HasPrefix(word, "GiB:"):
			gib, _ := strconv.Atoi(strings.TrimPrefix(word, "GiB:"))
			rec.MemoryBytes = uint64(gib) << 30
		case strings.HasPrefix(word, "tasks:"):
			rec.TasksMax, _ = strconv.ParseUint(strings.TrimPrefix(word, "tasks:"), 10, 64)
		case word == "fences":
			rec.Facts = map[string]string{registry.FactFencing: registry.Fencing{Within: 15 * time.Second, Away: 15 * time.Minute}.String()}
		case word == "btrfs":
			rec.Facts = map[string]string{registry.FactPool: registry.PoolBtrfs}
		case strings.HasPrefix(word, "at:"):
			rec.Addresses = append(rec.Addresses, strings.TrimPrefix(word, "at:"))
		case strings.HasPrefix(word, "unplugged:"):
			rec.Addresses = append(rec.Addresses, strings.TrimPrefix(word, "unplugged:"))
			rec.Facts = map[string]string{registry.FactNoCarrier: strings.TrimPrefix(word, "unplugged:")}
		case strings.HasPrefix(word, "link:"): // of the address before it
			links := rec.Facts[provider.FactLinks] + " " + strings.TrimPrefix(word, "link:") + "=" + rec.Addresses[len(rec.Addresses)-1]
			rec.Facts = map[string]string{provider.FactLinks: links, registry.FactNoCarrier: rec.Facts[registry.FactNoCarrier]}
		case strings.HasPrefix(word, "results:"):
			rec.Facts[provider.FactResults] = strings.TrimPrefix(word, "results:")
		case strings.HasPrefix(word, "closed:"):
			rec.PathFaults = []*registry.PathFault{{Kind: strings.TrimPrefix(word, "closed:")}}
		case strings.HasPrefix(word, "fails:"):
			route, cause, _ := strings.Cut(strings.TrimPrefix(word, "fails:"), ":")
			rec.Facts["failing-routes"] = `{"routes":[{"route":"` + route + `","cause":"` + cause + `"}]}`
		case word == "proxy-down":
			rec.Facts = map[string]string{registry.FactProxyDown: "yes"}
		case word == "previous":
			release = version.Previous
		case word == "ancient":
			release = 0
		case strings.HasPrefix(word, "arch:"):
			rec.Facts = map[string]string{registry.FactArch: strings.TrimPrefix(word, "arch:")}
		case strings.HasPrefix(word, "runs:"):
			rec.Facts = map[string]string{registry.FactSystemd: strings.TrimPrefix(word, "runs:")}
		default:
			w.t.Fatalf("no such machine: %s", word)
		}
	}
	if registered {
		w.put(registry.MachineKey(id), release.MarkMachine(rec))
	}
	if settings.Cordon || settings.Drain {
		w.put(registry.SettingsKey(id), settings)
	}
	if alive {
		w.put(registry.AliveKey(id), &registry.Alive{Incarnation: "boot1"})
	}
}

// file puts a unit file into the world and returns its hash.
func (w *world) file(options []string) unit.Hash {
	text := "[Service]\nExecStart=/bin/true\n"
	if len(options) > 0 && strings.HasPrefix(options[0], "Driver=") {
		text = "[Network]\n"
	}
	if slices.Contains(options, "PublishPort=80") {
		text = "[Container]\nImage=web\n"
	}
	for _, option := range options {
		section := "[X-Cluster]\n"
		switch key, _, _ := strings.Cut(option, "="); key {
		case "Requires", "OnFailure", "OnSuccess":
			section = "[Unit]\n"
		case "Service":
			section = "[X-Compose]\n"
		case "PublishPort":
			section = "[Container]\n"
		case "Driver", "Subnet", "Label":
			section = "[Network]\n"
		case "Always": // further options follow after +
			option = "Route=" + strings.ReplaceAll(strings.TrimPrefix(option, "Always="), "+", " ") + " port=80 confirm=always"
		case "Confirm":
			option = "Route=" + strings.TrimPrefix(option, "Confirm=") + " port=80 confirm=replicated"
		case "Volume":
			section, option = "[Service]\n", "ExecStartPre=nsrun volume create "+strings.TrimPrefix(option, "Volume=")
		case "Image":
			section, option = "[Service]\n", "ExecStartPre=nsrun run "+strings.TrimPrefix(option, "Image=")
		case "Program":
			section = "[Service]\n"
			option = "ExecStart=\nExecStart=" + strings.TrimPrefix(option, "Program=")
		case "Device":
			section, option = "[Service]\n", "ExecStartPre=nsrun run --device "+strings.TrimPrefix(option, "Device=")+" busybox"
		case "Type", "RemainAfterExit", "Restart", "Nice", "MemoryMax", "StateDirectory":
			section = "[Service]\n"
		}
		if i := strings.LastIndex(text, "["); !strings.HasPrefix(text[i:], section) {
			text += section
		}
		text += option + "\n"
	}
	h := unit.HashOf([]byte(text))
	if len(w.records(registry.Single(registry.FileKey(h)))) == 0 {
		w.commit(registry.Op{Key: registry.FileKey(h), Value: []byte(text)})
	}
	return h
}

func target(t testing.TB, word string) registry.Target {
	n, ok := registry.Target_value[strings.ToUpper(word)]
	if !ok {
		t.Fatalf("no such target: %s", word)
	}
	return registry.Target(n)
}

func generation(words []string) uint64 {
	for _, word := range words {
		if n, err := strconv.ParseUint(strings.TrimPrefix(word, "g"), 10, 64); err == nil && word[0] == 'g' {
			return n
		}
	}
	return 1
}

func (w *world) unit(name, to string, words []string) {
	var options []string
	h := unit.Hash("")
	needs, set := 0, ""
	var wish *registry.Wish
	var roll *registry.Rollout
	for _, word := range words {
		switch {
		case strings.HasPrefix(word, "needs:"):
			needs, _ = strconv.Atoi(strings.TrimPrefix(word, "needs:"))
		case strings.HasPrefix(word, "set:"):
			set = strings.TrimPrefix(word, "set:")
		case strings.HasPrefix(word, "wish:"):
			wish = &registry.Wish{Machine: strings.TrimPrefix(word, "wish:"), Who: "root"}
		case strings.HasPrefix(word, "was:"):
			roll = &registry.Rollout{Generation: generation(words), Before: &registry.UnitVersion{File: string(w.file([]string{strings.TrimPrefix(word, "was:")}))}}
		case strings.HasPrefix(word, "file="):
			h = unit.Hash(strings.TrimPrefix(word, "file="))
		case strings.Contains(word, "="):
			options = append(options, word)
		}
	}
	if h == "" {
		h = w.file(options)
	}
	rec := &registry.Unit{File: string(h), Target: target(w.t, to), Generation: generation(words), NeedsSystemd: uint32(needs), Wish: wish, Rollout: roll, Set: set}
	if i := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "digest:") }); i >= 0 {
		rec.Images = map[string]string{"shop/web": words[i]}
		rec.History = []*registry.UnitVersion{{File: rec.File, Number: 1}}
		rec.Number = 1
	}
	rec.ConfirmsByDefault = slices.Contains(words, "by-default")
	if slices.Contains(words, "restored") {
		rec.Release = &registry.ReleaseMark{Generation: rec.Generation, Stage: registry.ReleaseStage_STAGE_UNDONE, PlacedBefore: true}
	}
	if roll != nil && unit.Name(name).IsTemplate() { // which has no rollout of its own
		rec.Rollout, rec.Number = nil, 2
		rec.History = []*registry.UnitVersion{{File: rec.File, Number: 2}, {File: roll.Before.File, Number: 1}}
	}
	w.put(registry.UnitKey(unit.Name(name)), rec)
}

// fileOf is the hash that a unit's record names.
func (w *world) fileOf(name unit.Name) string {
	if _, standsIn := name.StandsInFor(); standsIn {
		for _, rec := range w.records(registry.Single(registry.AssignmentKey("m1", name))) {
			a, _ := registry.Decode[registry.Assignment](rec)
			return a.GetFile()
		}
	}
	for _, rec := range w.records(registry.Single(registry.UnitKey(name))) {
		if u, err := registry.Decode[registry.Unit](rec); err == nil {
			return u.File
		}
	}
	return string(w.file(nil))
}

func (w *world) assigned(m registry.MachineID, name unit.Name, to string, words []string) {
	file := w.fileOf(name)
	if slices.Contains(words, "old") {
		file = "0123"
	}
	w.put(registry.AssignmentKey(m, name), &registry.Assignment{
		File: file, Target: target(w.t, to), Generation: generation(words), Global: slices.Contains(words, "global"),
	})
}

func (w *world) observed(m registry.MachineID, name unit.Name, active string, words []string) {
	o := &registry.Observed{Load: "loaded", Active: active, File: w.fileOf(name), Generation: generation(words),
		Incarnation: "boot1", Result: "success"}
	for _, word := range words {
		switch {
		case word == "unclaimed":
			o.Unclaimed = true
		case word == "gone":
			o.Gone = true
		case word == "old":
			o.File = "0123"
		case word == "past":
			o.Incarnation = "boot0"
		case strings.HasPrefix(word, "deaf="): // it doesn't listen on the port of its routes
			o.Backend = &registry.Backend{Problem: strings.TrimPrefix(word, "deaf=")}
		case strings.HasPrefix(word, "elapsed="):
			o.LastTriggerUnixUs, _ = strconv.ParseInt(strings.TrimPrefix(word, "elapsed="), 10, 64)
		case strings.HasPrefix(word, "result="):
			o.Result = strings.TrimPrefix(word, "result=")
		case strings.HasPrefix(word, "restarts="):
			n, _ := strconv.Atoi(strings.TrimPrefix(word, "restarts="))
			o.Restarts = uint32(n)
		case strings.HasPrefix(word, "health="):
			o.Health = strings.TrimPrefix(word, "health=")
		case strings.HasPrefix(word, "reason="):
			o.Reason = strings.TrimPrefix(word, "reason=")
		}
	}
	w.put(registry.ObservedKey(m, name), o)
}

// snapshot is the registry at one moment.
type snapshot []registry.Record

func (s snapshot) Get(key string) (registry.Record, bool) {
	i, found := slices.BinarySearchFunc(s, key, func(rec registry.Record, key string) int { return strings.Compare(rec.Key, key) })
	if !found {
		return registry.Record{}, false
	}
	return s[i], true
}

func (s snapshot) Range(r registry.Range) iter.Seq[registry.Record] {
	return func(yield func(registry.Record) bool) {
		for _, rec := range s {
			if r.Contains(rec.Key) && !yield(rec) {
				return
			}
		}
	}
}

// decided is all that decide yields.
func (x *index) decided(now time.Time) []state.Change {
	return slices.Concat(slices.Collect(x.decide(now))...)
}

// controllerOf returns an index's controller of a type.
func controllerOf[C controller.Controller](x *index) C {
	all := x.phases.all()
	return all[slices.IndexFunc(all, func(c controller.Controller) bool { _, is := c.(C); return is })].(C)
}

// feed tells an index what changed since it was last fed.
func (w *world) feed(x *index, now time.Time) {
	w.t.Helper()
	s, err := w.store.Range(context.Background(), registry.Everything())
	must(w.t, err)
	x.Records.SetView(snapshot(s.Records))
	there := map[string]bool{}
	for _, rec := range s.Records {
		there[rec.Key] = true
		if w.known[rec.Key] != rec.Modified {
			w.known[rec.Key] = rec.Modified
			x.apply(registry.Event{Record: rec}, now)
		}
	}
	for key := range w.known {
		if !there[key] {
			delete(w.known, key)
			x.apply(registry.Event{Record: registry.Record{Key: key, Modified: s.Revision}, Deleted: true}, now)
		}
	}
	x.Listed = true
}

func (w *world) index(gossip Gossip) *index {
	if gossip == nil {
		gossip = silent{}
	}
	return newIndex(w.log, Timing{}.WithDefaults(), gossip, netip.Prefix{})
}

// carryOut commits changes, each by itself, and returns them in words.
func (w *world) carryOut(changes []state.Change) string {
	w.t.Helper()
	var lines []string
	for _, c := range changes {
		if _, err := w.store.Commit(context.Background(), c.Preconditions, c.Ops); err != nil {
			w.t.Fatalf("%s: %v", c, err)
		}
		lines = append(lines, w.tell(c))
	}
	return strings.Join(lines, "\n")
}

// tell puts a change in words. A pending text follows its refusals: [rule machines; ...].
func (w *world) tell(c state.Change) string {
	var parts []string
	for _, op := range c.Ops {
		if op.Delete.From != "" {
			parts = append(parts, "delete "+short(op.Delete.From))
			continue
		}
		rec := registry.Record{Key: op.Key, Value: op.Value}
		switch prefix, _, _ := strings.Cut(op.Key, "/"); prefix {
		case "assignments":
			a, err := registry.Decode[registry.Assignment](rec)
			must(w.t, err)
			text := fmt.Sprintf("put %s %s g%d", op.Key, strings.ToLower(a.Target.String()), a.Generation)
			if a.Lingers {
				text += " lingers"
			}
			if a.LastTriggerUnixUs != 0 {
				text += fmt.Sprintf(" elapsed at %d", a.LastTriggerUnixUs)
			}
			parts = append(parts, text)
		case "files":
			parts = append(parts, "put a file")
		case "pending":
			p, err := registry.Decode[registry.Pending](rec)
			must(w.t, err)
			var rules []string
			for _, r := range p.Refusals {
				rules = append(rules, strings.Join(append([]string{r.Rule}, r.Machines...), " "))
			}
			if rules != nil {
				p.Text = "[" + strings.Join(rules, "; ") + "] " + p.Text
			}
			parts = append(parts, fmt.Sprintf("put %s %s", op.Key, p.Text))
		case "units":
			u, err := registry.Decode[registry.Unit](rec)
			must(w.t, err)
			text := "put " + op.Key
			if u.Wish != nil {
				text += " declined: " + strings.Join(u.Wish.Declined, ", ")
			}
			if u.LastTriggerUnixUs != 0 {
				text += fmt.Sprintf(" elapsed at %d", u.LastTriggerUnixUs)
			}
			if u.Failure != "" {
				text += " failed: " + u.Failure
			} else if u.Finished != 0 {
				text += " finished"
			}
			if why := u.Rollout.GetFailed(); why != "" {
				text += fmt.Sprintf(" g%d taken back: %s", u.Generation, why)
			} else if len(u.History) > 1 && u.History[1].Failed != "" {
				text += fmt.Sprintf(" g%d again the text before: %t", u.Generation, u.History[0].File == u.History[2].File && u.File == u.History[0].File)
			}
			parts = append(parts, text)
		default:
			parts = append(parts, "put "+op.Key)
		}
	}
	return strings.Join(parts, " + ")
}

func short(key string) string {
	if h, ok := strings.CutPrefix(key, registry.FilesPrefix); ok {
		return registry.FilesPrefix + unit.Hash(h).Short()
	}
	return key
}

// says is what gossip says of some machines.
type says map[registry.MachineID]Liveness

func (s says) Liveness(m registry.MachineID) Liveness         { return s[m] }
func (says) Unheard(registry.MachineID) time.Time             { return time.Time{} }
func (s says) Confirm(m registry.MachineID, _ time.Time) bool { return s[m] == Alive }
