package unit

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
)

// BackupSecretDefault is the secret of a unit without BackupSecret=.
const BackupSecretDefault = "backup"

// NoBackup is the value of Backup= that asks for no backups. Apart from [Options.DeclinesBackup], it is
// like a file without the key.
const NoBackup = "no"

// Backup is what a unit asks with Backup= and BackupSecret=. The zero value asks nothing.
type Backup struct {
	Calendar string // as in OnCalendar=; semicolons separate several
	Secret   string // the name of the secret that describes the repository
}

// Calendars returns each calendar event.
func (b Backup) Calendars() (all []string) {
	if b.Calendar == "" {
		return nil
	}
	for event := range strings.SplitSeq(b.Calendar, ";") {
		all = append(all, strings.TrimSpace(event))
	}
	return all
}

// HasValidCalendars reports whether systemd would accept each calendar event.
func (b Backup) HasValidCalendars() bool {
	return !slices.ContainsFunc(b.Calendars(), func(event string) bool { return event == "" || !parseCalendar(event) })
}

// backupKey is declared here, and not in a package of its own, because it needs parseCalendar.
func backupKey() option.Key[string] {
	return option.New("Backup", option.WholeValue, option.RestartsAtFirst, "daily",
		"Sends the unit's named volumes to a restic repository at these times, written as in `OnCalendar=`: see [backups](snapshots.md). `no` says that they need none.",
		func(_ string, w option.Word) (string, error) {
			if w.Text != NoBackup && !(Backup{Calendar: w.Text}).HasValidCalendars() {
				return "", errors.New("it is not a calendar event of systemd.time(7)")
			}
			return w.Text, nil
		})
}

func backupSecretKey() option.Key[string] {
	return option.New("BackupSecret", option.OneWord|option.Literal, option.NoRestart, "offsite",
		"With `Backup=`: the secret that has the repository and its password. The default is `backup`.", parseSecretName)
}

// BackupKeep is for how many days, weeks and months the last backup is kept. The zero value keeps all.
type BackupKeep struct{ Daily, Weekly, Monthly uint32 }

func backupKeepKey() option.Key[BackupKeep] {
	return option.New("BackupKeep", option.WholeValue, option.NoRestart, "daily=7 weekly=4 monthly=12",
		"With `Backup=`: keeps the last backup of so many days, weeks and months, and deletes the others. The default is to keep all.",
		func(_ BackupKeep, w option.Word) (BackupKeep, error) { return ParseBackupKeep(w.Text) })
}

// ParseBackupKeep reads a value such as "daily=7 monthly=12".
func ParseBackupKeep(text string) (keep BackupKeep, err error) {
	counts := map[string]*uint32{"daily": &keep.Daily, "weekly": &keep.Weekly, "monthly": &keep.Monthly}
	for word := range strings.FieldsSeq(text) {
		period, number, _ := strings.Cut(word, "=")
		count, err := strconv.ParseUint(number, 10, 16)
		switch {
		case counts[period] == nil:
			return BackupKeep{}, errors.New("it takes daily=, weekly= and monthly=, each at most once")
		case err != nil || count == 0:
			return BackupKeep{}, errors.New(period + "= needs a count from 1 to 65535")
		}
		*counts[period] = uint32(count)
		delete(counts, period)
	}
	return keep, nil
}

// BackupKeep returns what BackupKeep= says.
func (o *Options) BackupKeep() BackupKeep {
	keep, _ := OptionValue(o, backupKeepKey())
	return keep
}

// Backup returns what Backup= and BackupSecret= say.
func (o *Options) Backup() Backup {
	calendar, set := OptionValue(o, backupKey())
	if !set || calendar == NoBackup {
		return Backup{}
	}
	secret, _ := OptionValue(o, backupSecretKey())
	return Backup{calendar, cmp.Or(secret, BackupSecretDefault)}
}

// DeclinesBackup says that the unit has Backup=no.
func (o *Options) DeclinesBackup() bool {
	calendar, _ := OptionValue(o, backupKey())
	return calendar == NoBackup
}

// backupLine is 0 if the unit asks for no backups.
func (r *optionReader) backupLine() int {
	if r.Backup().Calendar == "" {
		return 0
	}
	v, _ := r.file.Last(clusterSection, "Backup")
	return max(v.Line, 1)
}

// checkBackup refuses what Backup= can't work with, beyond what replicate refuses.
func (r *optionReader) checkBackup() {
	asked := r.backupLine() != 0
	for _, key := range []string{"BackupSecret", "BackupKeep"} {
		if _, set := r.features[key]; set && optionLine(r.file, "Backup") == 0 {
			v, _ := r.file.Last(clusterSection, key)
			r.fail(max(v.Line, 1), key+"= has no effect without Backup=", "add Backup=daily, or take it out")
		}
	}
	if asked && r.Global {
		r.fail(r.backupLine(), "Backup= needs one primary for each volume, and a unit with Global= runs on every machine", "take one of them out")
	}
}

func mentionsBackup(f *File) bool {
	v, said := f.Last(clusterSection, "Backup")
	return said && v.Text != "" && v.Text != NoBackup
}

// backupSecrets is the secret for Backup=, if any. It is optional: the unit runs without backups.
func backupSecrets(f *File, n Name) []Secret {
	if !mentionsBackup(f) {
		return nil
	}
	o, _ := f.Options(n) // a unit with wrong options doesn't run
	if o.Backup().Secret == "" {
		return nil
	}
	v, _ := f.Last(clusterSection, "Backup")
	return []Secret{{Name: o.Backup().Secret, Optional: true, ForBackup: true, Line: v.Line}}
}

// OnlyForBackup returns the secret that Backup= uses and the unit itself does not; empty: there is none.
func (f *File) OnlyForBackup(n Name) string {
	for _, s := range backupSecrets(f, n) {
		if !slices.ContainsFunc(f.Secrets(n), func(own Secret) bool { return own.Name == s.Name && !own.ForBackup }) {
			return s.Name
		}
	}
	return ""
}

// SameOwnSecrets says that a unit has Backup=, and that two sets of revisions agree in the secrets
// that the unit itself gets.
func SameOwnSecrets[R comparable](f *File, n Name, a, b map[string]R) bool {
	return mentionsBackup(f) && !slices.ContainsFunc(f.Secrets(n), func(s Secret) bool { return !s.ForBackup && a[s.Name] != b[s.Name] })
}
