package forecast

import (
	"slices"
	"strings"
	"testing"
)

// reduced lists the keys that a change weakens.
func reduced(before, after []Unit) string {
	var keys []string
	for _, r := range Reductions(before, after) {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

func TestOnlyAWeakerValueIsAReduction(t *testing.T) {
	for _, tt := range []struct {
		key, beside string
		rising      []string // the empty value leaves the key out
	}{
		{"Copies", "", []string{"", "1", "2", "5"}},
		{"MaxLoss", "Copies=2", []string{"1h", "61s", "", "59s", "20s"}},
		{"BackupKeep", "Backup=daily", []string{"weekly=1", "weekly=4", ""}},
		{"BackupKeep", "Backup=daily", []string{"monthly=2", "monthly=12", ""}},
		{"DataMax", "", []string{"", "2G", "1025M", "1G"}},
	} {
		with := func(value string) []Unit {
			if value != "" {
				value = tt.key + "=" + value
			}
			return units(t, "db Volume=pg:/d "+tt.beside+" "+value)
		}
		for i, before := range tt.rising {
			for j, after := range tt.rising {
				want := ""
				if j < i {
					want = tt.key
				}
				if got := reduced(with(before), with(after)); got != want {
					t.Errorf("%s from %q to %q reduces %q", tt.key, before, after, got)
				}
			}
		}
	}
}

func TestReductionsFollowTheGroup(t *testing.T) {
	const db, twin, web = "db Volume=pg:/d ", "; twin Volume=pg:/d ", "; web Volume=media:/m "
	for _, tt := range []struct{ name, before, after, want string }{
		{"the keys move to another unit", db + "Copies=2 Backup=daily" + twin, db + twin + "Copies=2 Backup=daily", ""},
		{"the lower Copies= goes", db + "Copies=3" + twin + "Copies=2", db + "Copies=3", ""},
		{"the higher one goes", db + "Copies=2" + twin + "Copies=3", db + "Copies=2", "Copies"},
		{"a longer MaxLoss= joins", db + "Copies=2 MaxLoss=30s", db + "Copies=2 MaxLoss=30s" + twin + "Copies=2 MaxLoss=1h", ""},
		{"a time of backups is added", db + "Backup=daily", db + "Backup=daily" + twin + "Backup=hourly", ""},
		{"one of two times goes", db + "Backup=daily" + twin + "Backup=hourly", db + "Backup=daily", "Backup"},
		{"defaults are written out", db + "Copies=2 Backup=daily", db + "Copies=2 MaxLoss=1min Backup=daily BackupSecret=backup", ""},
		{"a volume joins", db + "Copies=2" + web, db + "Copies=2" + web + "MachineOf=db.service", ""},
		{"one leaves, although no key changes", db + "Copies=2 Backup=daily" + web + "MachineOf=db.service", db + "Copies=2 Backup=daily" + web, "Backup Copies"},
		{"another volume gains what one loses", db + "Copies=2" + web, db + web + "Copies=2", "Copies"},
		{"one of two volumes is no longer mounted", db + "Volume=wal:/w Backup=daily", db + "Backup=daily", "Backup"},
		{"an unprotected volume goes", db + "Copies=2" + web, db + "Copies=2", ""},
	} {
		if got := reduced(units(t, tt.before), units(t, tt.after)); got != tt.want {
			t.Errorf("%s: it reduces %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestNoReductionHidesAnother(t *testing.T) {
	const db = "db Volume=pg:/d "
	for _, tt := range []struct{ before, after, want string }{
		{"Backup=daily", "Backup=weekly BackupKeep=daily=1", "Backup BackupKeep"},
		{"Backup=daily", "Backup=daily BackupSecret=other BackupKeep=daily=1", "BackupKeep BackupSecret"},
		{"Backup=daily", "Backup=weekly BackupSecret=other", "Backup BackupSecret"},
		{"Copies=3", "Copies=2 MaxLoss=1h", "Copies MaxLoss"},
		{"Copies=2 MaxLoss=20s", "Copies=1", "Copies"},
	} {
		if got := reduced(units(t, db+tt.before), units(t, db+tt.after)); got != tt.want {
			t.Errorf("from %s to %s: it reduces %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}
