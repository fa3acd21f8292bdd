package regroup

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// scene has db.service running on m1, with the datasets base and wal. Their standby is m2.
type scene struct {
	State
	base, wal *Dataset
	machines  map[string]Machine
	activeOn  string   // where the units run
	refusing  []string // machines to which no dataset can move
	missing   string   // a volume whose disk is not mounted
}

func (s *scene) Machine(id string) Machine    { return s.machines[id] }
func (s *scene) Unit(unit.Name) Unit          { return Unit{On: "m1", ActiveOn: s.activeOn} }
func (*scene) Volume(string) ([]string, bool) { return []string{"m1"}, true }

func (s *scene) IsMissing(volume, _ string) bool { return volume == s.missing }

func (s *scene) CanMove(_ *Dataset, to string) bool { return !slices.Contains(s.refusing, to) }

func (s *scene) Refuses(*Dataset, string) string { return "" }
func (s *scene) BestMachine(*Dataset) string     { return "" }

func newScene(t *testing.T, plain ...string) *scene {
	f, err := unit.Parse("db.service", []byte("[Container]\nImage=app\nVolume=base:/d\n[X-Cluster]\nCopies=2\n"))
	if err != nil {
		t.Fatal(err)
	}
	db, err := group.MemberOf("db.service", f)
	if err != nil {
		t.Fatal(err)
	}
	db.Volumes = []string{"base", "wal"}
	side := group.Member{Name: "side.service", Requires: []unit.Name{db.Name}, Volumes: plain}
	s := &scene{base: replicated("base"), wal: replicated("wal"), machines: map[string]Machine{}, activeOn: "m1"}
	for _, id := range []string{"m1", "m2", "m3"} {
		s.machines[id] = Machine{Name: id, Ready: true}
	}
	s.State = State{Groups: group.Partition([]group.Member{db, side}), Datasets: []*Dataset{s.base, s.wal}, Epoch: 1, Cluster: s}
	return s
}

func replicated(volumes ...string) *Dataset {
	term := &registry.Term{Epoch: 1, Count: 5}
	return &Dataset{
		Name:    volumes[0],
		Dataset: &registry.Dataset{Volumes: volumes, Primary: "m1", Standbys: []string{"m2"}, Copies: 2, Started: true, Term: term},
		Reports: map[string]*registry.DatasetReplica{
			"m1": {Term: term, Volumes: slices.Clone(volumes), Complete: true, Live: term, InSync: []string{"m2"}},
			"m2": {Term: term, Volumes: slices.Clone(volumes), Complete: true},
		},
	}
}

func TestWhatHoldsUpAJoin(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*scene)
		waits  string // empty: nothing does
	}{
		"nothing":                  {func(*scene) {}, ""},
		"a primary that was lost":  {func(s *scene) { s.wal.Reports["m2"].Live = &registry.Term{Count: 3} }, "former primary m2"},
		"one that has handed over": {func(s *scene) { s.wal.Reports["m2"].Live = &registry.Term{Count: 4} }, ""},
		"the only whole standby":   {func(s *scene) { s.base.Reports["m2"].Complete = false }, "no standby in common"},
		"its earlier directory":    {func(s *scene) { s.base.Erased = []string{"wal"} }, "last change of wal"},
	} {
		s := newScene(t)
		tt.change(s)
		Plan(s.State)
		if joins := len(s.base.Joining) > 0; joins != (tt.waits == "") || !strings.Contains(s.base.JoinWaits, tt.waits) {
			t.Errorf("%s: %v", name, s.base.Dataset)
		}
	}
}

func TestMissingVolumeStaysOutOfThePool(t *testing.T) {
	for _, missing := range []string{"", "wal"} {
		s := newScene(t)
		s.missing = missing
		s.Datasets = nil
		s.Recorded = func(string) bool { return false }
		if made := Plan(s.State); (len(made) == 0) != (missing != "") {
			t.Errorf("%q is missing, and there are %d new datasets", missing, len(made))
		}
	}
	for _, missing := range []string{"", "files"} {
		s := newScene(t, "files")
		s.missing = missing
		Plan(s.State)
		if slices.Contains(s.base.Joining, "files") != (missing == "") {
			t.Errorf("%q is missing, and %v join", missing, s.base.Joining)
		}
	}
}

func TestStagedCopyCountsOnlyWhileItIsCurrent(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"":                               func(*scene) {},
		"the report's term is over":      func(s *scene) { s.base.Term = &registry.Term{Epoch: 1, Count: 7} },
		"the join was called off":        func(s *scene) { s.base.Joining = nil },
		"the source has moved":           func(s *scene) { s.wal.Primary = "m3" },
		"the source is about to move":    func(s *scene) { s.wal.Successor = "m2" },
		"the target is about to move":    func(s *scene) { s.base.MoveTo = "m2" },
		"the source has no primary":      func(s *scene) { s.wal.Phase = registry.DatasetPhase_DATASET_ELECTING },
		"the cluster store was restored": func(s *scene) { s.Epoch++ },
		"an operation has the volume":    func(s *scene) { s.Locked = []string{"wal"} },
	} {
		s := newScene(t)
		s.base.Joining, s.base.Reports["m1"].Staged = []string{"wal"}, []string{"wal"}
		change(s)
		Plan(s.State)
		joined, left, atOnce := len(s.base.Volumes) == 2, len(s.wal.Volumes) == 0, s.base.With == s.wal
		if want := name == ""; joined != want || left != want || atOnce != want {
			t.Errorf("%q: %v and %v", name, s.base.Dataset, s.wal.Dataset)
		}
	}
}

func TestSourceStaysUntilAllCopiesHaveItsVolume(t *testing.T) {
	for name, change := range map[string]func(*Dataset){
		"":                            func(*Dataset) {},
		"the standby lacks the data":  func(d *Dataset) { d.Reports["m2"].Missing = []string{"wal"} },
		"it lacks the snapshots":      func(d *Dataset) { d.Reports["m2"].Inherited = nil },
		"its report is from before":   func(d *Dataset) { d.Reports["m2"].Volumes = []string{"base"} },
		"there is no standby yet":     func(d *Dataset) { d.Standbys = nil },
		"a dropped machine is silent": func(d *Dataset) { d.Dropped = []string{"m3"} },
		"there is no holder":          func(d *Dataset) { d.Phase = registry.DatasetPhase_DATASET_ELECTING },
	} {
		s := newScene(t)
		*s.base = *replicated("base", "wal")
		s.base.Sources, s.wal.Volumes = map[string]string{"wal": "wal"}, nil
		for _, r := range s.base.Reports {
			r.Inherited = []string{"wal"}
		}
		change(s.base)
		if Plan(s.State); s.wal.Removed != (name == "") {
			t.Errorf("%q: the source is %v", name, s.wal.Dataset)
		}
	}
}

func TestErasedNameIsFreeOnceNoFailoverBringsItBack(t *testing.T) {
	for _, tt := range []struct {
		erasedOn, inSync string
		free             bool
	}{{"m1 m2", "m2", true}, {"m1", "m2", false}, {"m2", "m2", false}, {"m1", "", true}} {
		s := newScene(t)
		s.base.Erased, s.base.Reports["m1"].InSync = []string{"media"}, strings.Fields(tt.inSync)
		for id := range strings.FieldsSeq(tt.erasedOn) {
			s.base.Reports[id].Missing = []string{"media"}
		}
		if Plan(s.State); (len(s.base.Erased) == 0) != tt.free {
			t.Errorf("%+v: %v", tt, s.base.Dataset)
		}
	}
}

func TestPlainVolumesJoinUnlessTheyAreLocked(t *testing.T) {
	s := newScene(t, "logs", "notes")
	s.Locked = []string{"notes"}
	if Plan(s.State); !slices.Equal(s.base.Joining, []string{"logs", "wal"}) || !slices.Contains(s.base.Outside, "notes") {
		t.Errorf("got %v", s.base.Dataset)
	}
}

func TestDeclinedMoveDoesNotKeepAGroupApart(t *testing.T) {
	for name, tt := range map[string]struct {
		baseDeclined, activeOn, refusing string
		baseTo, walTo                    string
	}{
		"the other dataset moves first": {baseTo: "m2"},
		"the other dataset is in use":   {activeOn: "m1", walTo: "m1"},
		"its machine still refuses":     {activeOn: "m1", refusing: "m1"},
		"both were declined":            {baseDeclined: "m3 is cordoned", walTo: "m1"},
		"one holder refuses":            {baseDeclined: "m3 is cordoned", refusing: "m1", baseTo: "m2"},
		"both holders refuse":           {baseDeclined: "m3 is cordoned", refusing: "m1 m2"},
	} {
		s := newScene(t)
		s.activeOn = tt.activeOn
		s.refusing = strings.Fields(tt.refusing)
		s.wal.Primary = "m2"
		s.wal.Standbys = []string{"m1"}
		s.base.Declined = tt.baseDeclined
		s.wal.Declined = "m3 is cordoned"
		Plan(s.State)
		if s.base.MoveTo != tt.baseTo || s.wal.MoveTo != tt.walTo {
			t.Errorf("%s: base moves to %q and wal to %q, want %q and %q", name, s.base.MoveTo, s.wal.MoveTo, tt.baseTo, tt.walTo)
		}
	}
}

func TestUnlistedVolumeIsTakenOnlyIfNoOtherCopyCounts(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"":                           func(*scene) {},
		"its own dataset has a copy": func(s *scene) { s.wal.Reports["m2"].Complete = true },
		"a machine has not reported": func(s *scene) { delete(s.wal.Reports, "m2") },
		"it is being erased":         func(s *scene) { s.base.Erased = []string{"wal"} },
		"only a standby has it": func(s *scene) {
			s.base.Primary = "m2"
			s.base.Standbys = []string{"m1"}
		},
		"an operation has the volume": func(s *scene) { s.Locked = []string{"wal"} },
	} {
		s := newScene(t)
		s.base.Reports["m1"].Unlisted = []string{"wal"}
		s.wal.Phase = registry.DatasetPhase_DATASET_RECOVERING
		for _, r := range s.wal.Reports {
			r.Live = nil
			r.Complete = false
		}
		change(s)
		if Plan(s.State); slices.Contains(s.base.Volumes, "wal") != (name == "") {
			t.Errorf("%q: %v", name, s.base.Dataset)
		}
	}
}

func TestMergeIsRepeatedOnlyOnTheWordOfARecentPrimary(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"":                                    func(*scene) {},
		"it was a standby":                    func(s *scene) { s.base.Reports["m1"].Live = nil },
		"it was replaced before the backup":   func(s *scene) { s.wal.Reports["m1"].Live = &registry.Term{Count: 3} },
		"the volume has just come from there": func(s *scene) { s.wal.Sources = map[string]string{"wal": "base"} },
		"the cluster store was not restored":  func(s *scene) { s.wal.Phase = registry.DatasetPhase_DATASET_ELECTING },
	} {
		s := newScene(t)
		s.base.Reports["m1"].Unlisted = []string{"wal"}
		s.wal.Phase = registry.DatasetPhase_DATASET_RECOVERING
		change(s)
		if Plan(s.State); slices.Contains(s.base.Volumes, "wal") != (name == "") {
			t.Errorf("%q: %v", name, s.base.Dataset)
		}
	}
}

func TestSplitIsRepeatedOnlyOnTheWordOfARecentPrimary(t *testing.T) {
	for name, tt := range map[string]struct {
		machine   string
		heldIn    uint64
		isGivenUp bool
	}{
		"the primary of the backup":      {"m1", 4, true},
		"a later primary":                {"m2", 6, true},
		"one replaced before the backup": {"m2", 2, false},
	} {
		s := newScene(t)
		s.base.Volumes = []string{"base", "wal"}
		s.base.Phase = registry.DatasetPhase_DATASET_RECOVERING
		s.wal.Dataset = nil
		s.Recorded = func(name string) bool { return name == "base" }
		s.base.Reports[tt.machine].Live = &registry.Term{Count: tt.heldIn}
		s.base.Reports[tt.machine].Missing = []string{"wal"}
		if Plan(s.State); slices.Contains(s.base.Volumes, "wal") == tt.isGivenUp {
			t.Errorf("%s: %v", name, s.base.Dataset)
		}
	}
}

func TestOnlyValidNamesAreTakenFromAReport(t *testing.T) {
	s := newScene(t)
	s.base.Reports["m1"].Unlisted = []string{"", "../x", "a b", "notes"}
	if Plan(s.State); !slices.Equal(s.base.Volumes, []string{"base", "notes"}) {
		t.Errorf("the volumes are %q", s.base.Volumes)
	}
}
