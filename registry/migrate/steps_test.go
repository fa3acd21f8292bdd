package migrate

import (
	"bytes"
	"hash/fnv"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/version"
)

type (
	versions = []*registry.UnitVersion
	parts    = []*registry.OperationPart
	texts    = map[string]string
)

// form is a record in an old form, and in the present one. A nil want means that it stays.
type form struct {
	name      string
	key       string
	old, want registry.Message
}

func unitForms() []form {
	digests := texts{"app": "sha256:1"}
	rollout := func(failed string, f *registry.RolloutFailure) *registry.Unit {
		return &registry.Unit{Rollout: &registry.Rollout{Failed: failed, Failure: f}}
	}
	const handler = "a.service names it as a handler"
	return []form{
		{"no history", "units/a.service",
			&registry.Unit{File: "f", Who: "ada", ChangedUnixMs: 7, VerifiedBy: "257"},
			&registry.Unit{File: "f", Who: "ada", ChangedUnixMs: 7, VerifiedBy: "257", Number: 1,
				History: versions{{File: "f", Who: "ada", SubmittedUnixMs: 7, VerifiedBy: "257", Number: 1}}}},
		{"no numbers", "units/b.service",
			&registry.Unit{File: "g", AllowUnknown: true, History: versions{{File: "g"}, {File: "f"}}},
			&registry.Unit{File: "g", AllowUnknown: true, Number: 2,
				History: versions{{File: "g", Number: 2, AllowUnknown: true}, {File: "f", Number: 1, AllowUnknown: true}}}},
		{"the digests of an earlier text", "units/c.service",
			&registry.Unit{File: "g", Number: 4, Images: digests, History: versions{{File: "g"}, {File: "f", Number: 4}}},
			&registry.Unit{File: "g", Number: 5, History: versions{{File: "g", Number: 5}, {File: "f", Number: 4}}}},
		{"a numbered unit", "units/d.service",
			&registry.Unit{File: "f", Number: 4, Images: digests, History: versions{{File: "f", Number: 4}}}, nil},
		{"a unit without a text", "units/e.service", &registry.Unit{Target: registry.Target_GONE}, nil},
		{"a handler", "units/f@1.service",
			&registry.Unit{History: versions{{Number: 1, Why: handler}}},
			&registry.Unit{History: versions{{Number: 1, Why: handler, Handler: true}}}},
		{"a failed global unit", "units/i.service", rollout("i.service on m1: exit: 3", nil),
			rollout("i.service on m1: exit: 3", &registry.RolloutFailure{Unit: "i.service", Hostname: "m1", Cause: "exit: 3"})},
		{"an unplaceable version", "units/j.service", rollout("j.service: it can't be placed: x", nil),
			rollout("j.service: it can't be placed: x",
				&registry.RolloutFailure{Unit: "j.service", Cause: "it can't be placed: x", Unplaceable: true})},
		{"a secret taken back", "units/k.service", rollout("ada applied the value of revision 1 again", nil), nil},
	}
}

func machineForms() []form {
	reason := func(name, text string, kind registry.ReasonKind, subject string) form {
		return form{name, "observed/m1/" + name, &registry.Observed{Reason: text},
			&registry.Observed{Reason: text, ReasonKind: string(kind), ReasonSubject: subject}}
	}
	results := func(rest string) *registry.Machine {
		text := `[{"address":"192.0.2.1","failure":"is not installed: there is no /bin/x"` + rest + `}]`
		return &registry.Machine{Hostname: "beta", Facts: texts{provider.FactResults: text}}
	}
	return []form{
		reason("overtaken", "another request took its place", registry.KindOvertaken, ""),
		reason("pull", "pulling host:5000/app:1: e3b0: Downloading", registry.KindPull, "host:5000/app:1"),
		reason("dependency", "waits for its dependency db.service", registry.KindDependency, "db.service"),
		reason("restore", "waits for a restore of volume rows, which is new", registry.KindRestore, ""),
		reason("wait", "waits for the list of backups of the new volume rows", registry.KindWait, ""),
		{"a failure", "observed/m1/failure", &registry.Observed{Reason: registry.ReasonFound}, nil},
		{"a failure like a wait", "observed/m1/kind", &registry.Observed{Reason: "waits for x", ReasonKind: "failure"}, nil},
		{"a missing program", "machines/m2", results(""), results(`,"missing":"/bin/x"`)},
	}
}

func wordForms() []form {
	shortage := func(name, full string, want registry.Shortage) form {
		return form{name, "networks/" + name, &registry.Network{Full: full}, &registry.Network{Full: full, Shortage: want}}
	}
	notice := func(about string) form {
		h := fnv.New64a()
		h.Write([]byte(about))
		text := about + " has 1 of 2 copies, so far"
		return form{about, "notified/" + about, &registry.Notified{Notices: []*registry.Notice{{Text: text}}},
			&registry.Notified{Notices: []*registry.Notice{{Text: text, About: h.Sum64()}}}}
	}
	notes := []string{
		"the standby beta has not locked the volumes: no",
		"volume rows is asked to move back to m1, to undo the restore there",
		"the standbys of volume rows may still have the earlier data; see clusterctl volume list",
		"the standbys of volume wal may still have the restored data; see clusterctl volume list",
	}
	locks := map[string]bool{"m1": false, "m2": false}
	rows := []string{"rows"}
	wal := []string{"wal"}
	const canceled = "it was canceled by ada"
	return []form{
		shortage("reports", "m2 has not reported", registry.Shortage_SHORTAGE_REPORTS),
		shortage("slices", "it has no slice for another machine", registry.Shortage_SHORTAGE_SLICES),
		shortage("addresses", "no slice for another machine, and no service address for web", registry.Shortage_SHORTAGE_ADDRESSES),
		{"another record of a network", "networks/slices/slices/m1", &registry.Network{Full: "x"}, nil},
		notice("volume rows"), notice("volume group"), notice("volume group a, b, c"),
		{"a notice about a unit", "notified/unit", &registry.Notified{Notices: []*registry.Notice{{Text: "web is down"}}}, nil},
		{"a cancellation", "operations/1", &registry.Operation{Failure: canceled},
			&registry.Operation{Failure: canceled, Cancellation: canceled}},
		{"notes", "operations/2",
			&registry.Operation{Notes: notes, Locks: locks, Parts: parts{{Volumes: rows, Machine: "m1"}, {Volumes: wal}, {}}},
			&registry.Operation{Notes: notes, Locks: locks, NotesInFields: 4, LocksGivenUp: []string{"m2"}, Parts: parts{
				{Volumes: rows, Machine: "m1", AskedBack: true, SyncGivenUp: true}, {Volumes: wal, UndoSyncGivenUp: true}, {}}}},
		{"notes that were read", "operations/3", &registry.Operation{Notes: notes, Locks: locks, NotesInFields: 4}, nil},
		{"notes without facts", "operations/4", &registry.Operation{Notes: []string{"other"}}, nil},
	}
}

func allForms() []form { return slices.Concat(unitForms(), machineForms(), wordForms()) }

func sorted(records ...registry.Record) []registry.Record {
	slices.SortFunc(records, func(a, b registry.Record) int { return strings.Compare(a.Key, b.Key) })
	return records
}

func recordOf(key string, m registry.Message) registry.Record {
	return registry.Record{Key: key, Value: registry.Encode(m), Created: 2, Modified: 3}
}

func TestStepsConvertOldFormsOnce(t *testing.T) {
	unknown := protowire.AppendVarint(protowire.AppendTag(nil, 9999, protowire.VarintType), 1)
	forms := allForms()
	var old []registry.Record
	for _, f := range forms {
		rec := recordOf(f.key, f.old)
		rec.Value = append(rec.Value, unknown...)
		old = append(old, rec)
	}
	converted := Records(sorted(old...))
	for _, f := range forms {
		want := f.want
		if want == nil {
			want = f.old
		}
		rec := converted[slices.IndexFunc(converted, func(rec registry.Record) bool { return rec.Key == f.key })]
		if !bytes.Equal(rec.Value, append(registry.Encode(want), unknown...)) || rec.Modified != 3 {
			got := want.ProtoReflect().New().Interface()
			err := proto.Unmarshal(rec.Value, got)
			t.Errorf("%s: got %v at revision %d (%v), want %v with its unknown field", f.name, got, rec.Modified, err, want)
		}
	}
	if again := Records(converted); !reflect.DeepEqual(again, converted) {
		t.Error("a second run has changed records")
	}
}

func TestDamagedRecordsStay(t *testing.T) {
	old := []registry.Record{
		{Key: registry.RemovedKey("m8"), Value: []byte("\xff")},
		recordOf(registry.RemovedKey("m9"), &registry.Removed{}), {Key: registry.FormerKey("m9"), Value: []byte("\xff")},
		recordOf("units/newer.service", &registry.Unit{Version: 2, File: "f"}),
	}
	for _, f := range allForms() {
		old = append(old, registry.Record{Key: f.key, Value: append(registry.Encode(f.old), 0xff)})
	}
	if got := Records(sorted(old...)); !reflect.DeepEqual(got, old) {
		t.Errorf("got %v, want %v", got, old)
	}
}

func TestRemovalsGetTheirCopies(t *testing.T) {
	mark := &registry.Removed{RemovedUnixMs: 9}
	marks := []registry.Record{recordOf(registry.RemovedKey("m1"), mark), recordOf(registry.RemovedKey("m2"), mark)}
	ofEarlierRemoval := recordOf(registry.FormerKey("m2"), &registry.Removed{RemovedUnixMs: 1})
	copies := []registry.Record{recordOf(registry.FormerKey("m1"), mark), recordOf(registry.FormerKey("m2"), mark)}
	want := append(copies, marks...)
	if got := Records(sorted(append(marks, ofEarlierRemoval)...)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestKeepSliceProofs(t *testing.T) {
	for _, row := range []struct {
		name    string
		machine *registry.Machine
		want    bool
	}{
		{"this release", version.Current.MarkMachine(&registry.Machine{}), true},
		{"0.4", &registry.Machine{Facts: texts{registry.FactOneOffs: "yes"}}, true},
		{"0.3", &registry.Machine{Facts: texts{registry.FactSubPaths: "yes"}}, false},
		{"a worker that claims to be 0.3", &registry.Machine{Facts: texts{registry.FactWorker: "yes"}}, true},
		{"a damaged record", &registry.Machine{Version: 2}, false},
	} {
		if got := KeepSubnetProofs([]registry.Record{recordOf("machines/m1", row.machine)}); got != row.want {
			t.Errorf("%s: got %v", row.name, got)
		}
	}
}

func TestStrictClusterKeepsItsEarlierAllows(t *testing.T) {
	strict := recordOf(strictKey, &registry.EarlierAllows{})
	strict.Value = protowire.AppendString(protowire.AppendTag(strict.Value, 9999, protowire.BytesType), "rules")
	copied := strict
	copied.Key = registry.EarlierAllowsKey
	want := sorted(strict, copied)
	if got := Records(sorted(strict)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := Records(want); !reflect.DeepEqual(got, want) {
		t.Errorf("a second run gives %v", got)
	}
}
