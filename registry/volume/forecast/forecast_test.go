package forecast

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// units reads a list such as "db Volume=pgdata:/d Copies=2; blog/web StateDirectory=web". A name may
// begin with a set other than shop, and is that of a .volume file if it ends in -volume.
func units(t *testing.T, text string) []Unit {
	t.Helper()
	return unitsBy(t, text, UnitOf)
}

func unitsBy(t *testing.T, text string, read func(unit.Name, *unit.File) *Unit) (all []Unit) {
	t.Helper()
	sections := map[string]string{"Volume": "Container", "Requires": "Unit", "StateDirectory": "Service", "Device": "Volume", "Type": "Volume"}
	sections["PublishPort"] = "Container"
	sections["HostName"] = "Container"
	sections["Service"] = unit.ComposeSection
	for one := range strings.SplitSeq(text, ";") {
		words := strings.Fields(one)
		if len(words) == 0 {
			continue
		}
		set, stem, named := strings.Cut(words[0], "/")
		if !named {
			set, stem = "shop", set
		}
		name, file := unit.Name(stem+".service"), "[Container]\nImage=busybox\n"
		if unit.MakesVolume(name) {
			file = "[Volume]\n"
		}
		for _, word := range words[1:] {
			key, _, _ := strings.Cut(word, "=")
			section, known := sections[key]
			if !known {
				section = "X-Cluster"
			}
			file += "[" + section + "]\n" + strings.ReplaceAll(word, "+", " ") + "\n"
		}
		loaded, err := container.Load(name, []byte(file))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := loaded.File.Options(name); err != nil {
			t.Fatal(err)
		}
		if u := read(name, loaded.File); u != nil {
			u.Set = set
			all = append(all, *u)
		}
	}
	return all
}

// stored reads a list such as "media pgdata:m1,m3", in which the machines are those of a dataset.
func stored(text string) map[string]Stored {
	all := map[string]Stored{}
	for word := range strings.FieldsSeq(text) {
		name, list, pooled := strings.Cut(word, ":")
		if all[name] = (Stored{}); pooled {
			machines := strings.Split(list, ",")
			all[name] = Stored{Copies: len(machines), Standbys: machines[1:], Primary: machines[0]}
		}
	}
	return all
}

// said has each effect up to its advice, and ! before a warning.
func said(c Change) string { return saidWith(c, false) }

// saidWith can add the remark that every new volume gets.
func saidWith(c Change, withEmpty bool) string {
	var lines []string
	for _, e := range Effects(c) {
		if e.Kind == Empty && !withEmpty {
			continue
		}
		line, _, _ := strings.Cut(e.Text, "; ")
		if e.Warning {
			line = "!" + line
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, " | ")
}

type row struct{ name, before, after, stored, want string }

func check(t *testing.T, rows []row) {
	for _, tt := range rows {
		t.Run(tt.name, func(t *testing.T) {
			c := Change{Before: units(t, tt.before), After: units(t, tt.after), Stored: stored(tt.stored), Pools: 3}
			withEmpty := strings.Contains(tt.want, " empty")
			if got := saidWith(c, withEmpty); got != tt.want {
				t.Errorf("\n got %s\nwant %s", got, tt.want)
			}
			slices.Reverse(c.Before)
			slices.Reverse(c.After)
			if got := saidWith(c, withEmpty); got != tt.want {
				t.Errorf("with the units in reverse order: %s", got)
			}
			c.Before = c.After
			if saidWith(c, true) != "" {
				t.Errorf("the same files once more: %s", said(c))
			}
		})
	}
}

const db = "db Volume=pgdata:/d "

func TestVolumesComeAndGo(t *testing.T) {
	check(t, []row{
		{name: "a new application", after: db + "Copies=2 Backup=daily", want: "pgdata starts empty"},
		{
			name:   "a renamed unit keeps its data, but not its host name",
			before: db + "Copies=2 Backup=daily", after: "pg Volume=pgdata:/d Copies=2 Backup=daily",
			stored: "pgdata:m1,m3",
			want:   "!pg.service takes pgdata over from db.service, with another host name",
		},
		{name: "an explicit host name", before: db, after: "pg Volume=pgdata:/d HostName=a", stored: "pgdata"},
		{name: "a further user", before: db, after: db + "; pg Volume=pgdata:/d", stored: "pgdata"},
		{
			name:   "the same replica",
			before: "a-mq Volume=mq:/d Service=mq", after: "a-mq-1 Volume=mq:/d Service=mq", stored: "mq",
		},
		{
			name:   "a renamed volume",
			before: "web Volume=media:/m", after: "web Volume=uploads:/m", stored: "media",
			want: "!uploads starts empty, and media is no longer used",
		},
		{
			name:   "a volume that is renamed with its unit",
			before: "web Volume=media:/m Backup=daily", after: "www Volume=uploads:/m Backup=daily", stored: "media:m1",
			want: "!uploads starts empty, and media is no longer used | !backups of media end",
		},
		{
			name:   "a .volume file has another name than it seems",
			before: db, after: "db Volume=pgdata.volume:/d; pgdata-volume", stored: "pgdata",
			want: "!systemd-pgdata starts empty, and pgdata is no longer used",
		},
		{
			name:   "the way back finds the old data",
			before: "web Volume=uploads:/m", after: "web Volume=media:/m", stored: "media uploads",
			want: "!uploads is no longer used",
		},
		{
			name:   "a .volume file alone uses nothing",
			before: "db Volume=a.volume:/d; a-volume", after: "db; a-volume", stored: "systemd-a",
			want: "!systemd-a is no longer used",
		},
		{
			name:   "the volumes of instances",
			before: "w@1 Volume=a-%i:/d; w@2 Volume=a-%i:/d", after: "w@1 Volume=b-%i:/d; w@2 Volume=b-%i:/d", stored: "a-1 a-2",
			want: "!b-1, b-2 start empty, and a-1, a-2 are no longer used",
		},
		{
			name:   "those of a global unit",
			before: "w Volume=old:/d Global=true", after: "w Volume=new:/d Global=true", stored: "old",
			want: "!new starts empty, and old is no longer used",
		},
		{name: "a further volume", before: db, after: db + "Volume=wal:/w", stored: "pgdata", want: "wal starts empty"},
		{name: "another unit still uses it", before: db + "; blog/dump Volume=pgdata:/d", after: "blog/dump Volume=pgdata:/d", stored: "pgdata"},
		{name: "it never had data", before: db},
	})
}

func TestCopies(t *testing.T) {
	check(t, []row{
		{
			name:   "the key is taken out",
			before: db + "Copies=2", after: db, stored: "pgdata:m1,m3",
			want: "!pgdata keeps no standby: the copy on m3 is deleted",
		},
		{
			name:   "one of two standbys goes",
			before: db + "Copies=3", after: db + "Copies=2", stored: "pgdata:m1,m2,m3",
			want: "!pgdata keeps 2 copies: the copy on m3 is deleted",
		},
		{
			name:   "both go, of two volumes",
			before: db + "Volume=wal:/w Copies=3", after: db + "Volume=wal:/w Copies=1", stored: "pgdata:m1,m2,m3 wal:m1,m2,m3",
			want: "!pgdata, wal keep no standby: the copies on m2, m3 are deleted",
		},
		{
			name:  "a destroyed unit returns without the key",
			after: db, stored: "pgdata:m1,m3",
			want: "!pgdata keeps no standby: the copy on m3 is deleted",
		},
		{
			name:   "the unit that asked is removed",
			before: db + "; dump Volume=pgdata:/d Copies=2", after: db, stored: "pgdata:m1,m3",
			want: "!pgdata keeps no standby: the copy on m3 is deleted",
		},
		{
			name:   "another unit still asks",
			before: db + "Copies=2; dump Volume=pgdata:/d Copies=2", after: db + "; dump Volume=pgdata:/d Copies=2", stored: "pgdata:m1,m3",
		},
		{name: "an unused volume keeps them", before: db + "Copies=2", stored: "pgdata:m1,m3", want: "!pgdata is no longer used"},
		{name: "the dataset is hidden from the caller", before: db + "Copies=2", after: db, stored: "pgdata", want: "!pgdata keeps no standby"},
		{
			name:   "a plain volume gets them",
			before: db, after: db + "Copies=2", stored: "pgdata",
			want: "pgdata gets 2 copies | pgdata is copied into the pool",
		},
		{
			name:  "a volume beside a replicated one",
			after: "db Volume=main.volume:/d Volume=scratch:/e; main-volume Copies=2",
			want:  "!scratch gets 2 copies too, because main-volume.service asks for them and runs on the same machine",
		},
		{
			name:   "that of a unit which requires the database",
			before: db + "Copies=2", after: db + "Copies=2; web Requires=db.service Volume=cache:/c", stored: "pgdata:m1,m3",
			want: "!cache gets 2 copies too, because db.service asks for them and runs on the same machine",
		},
		{
			name:  "a disk can't come along",
			after: db + "Volume=disk.volume:/e Copies=2; disk-volume Device=/dev/sdb Type=ext4",
			want:  "!systemd-disk is not replicated: it mounts a disk or directory of one machine",
		},
		{name: "as many as machines", after: db + "Copies=3"},
		{name: "more than machines", after: db + "Copies=4", want: "!pgdata can have only 3 of 4 copies"},
	})
}

func TestBackupsAndLimits(t *testing.T) {
	check(t, []row{
		{name: "they end", before: db + "Backup=daily", after: db, stored: "pgdata:m1", want: "!backups of pgdata end"},
		{name: "they begin", before: db + "Copies=1", after: db + "Backup=daily", stored: "pgdata:m1", want: "backups of pgdata begin"},
		{name: "they expire", before: db + "Backup=daily", after: db + "Backup=daily BackupKeep=daily=7", stored: "pgdata:m1", want: "!BackupKeep= deletes old backups of pgdata that were kept so far"},
		{name: "sooner", before: db + "Backup=daily BackupKeep=weekly=2", after: db + "Backup=daily BackupKeep=daily=7", stored: "pgdata:m1", want: "!BackupKeep= deletes old backups of pgdata that were kept so far"},
		{name: "later", before: db + "Backup=daily BackupKeep=daily=2", after: db + "Backup=daily BackupKeep=daily=7", stored: "pgdata:m1"},
		{name: "other times", before: db + "Backup=daily", after: db + "Backup=hourly", stored: "pgdata:m1"},
		{
			name:   "another repository",
			before: db + "Backup=daily", after: db + "Backup=daily BackupSecret=offsite", stored: "pgdata:m1",
			want: "backups of pgdata go to the repository of the secret offsite, and no longer to that of backup",
		},
		{
			name:   "a unit leaves the group",
			before: db + "Backup=daily; web Requires=db.service Volume=media:/m", after: db + "Backup=daily; web Volume=media:/m", stored: "pgdata:m1 media:m1",
			want: "!backups of media end",
		},
		{
			name:   "a volume comes under the limit of another",
			before: db + "DataMax=2G", after: db + "DataMax=2G; web Requires=db.service Volume=media:/m", stored: "pgdata:m1",
			want: "!media, pgdata are limited to 2G together (with so small a limit, quotas slow all volumes in the machine's pool)",
		},
		{
			name:  "two groups have a limit each",
			after: db + "DataMax=3584M; web Volume=media:/m DataMax=3584M",
			want: "media is limited to 3584M (above 1.5 GiB, quotas slow all volumes in the machine's pool) | " +
				"pgdata is limited to 3584M (above 1.5 GiB, quotas slow all volumes in the machine's pool)",
		},
		{name: "the limit goes", before: db + "DataMax=2G", after: db, stored: "pgdata:m1", want: "pgdata is no longer limited by DataMax="},
	})
}

func TestFreshUnitWithAVolumeThatHasAPrimary(t *testing.T) {
	const web = "web Volume=media.volume:/m "
	const want = "!Data=fresh of web.service contradicts the Copies=, Backup= or DataMax= of systemd-media: the data has one primary"
	check(t, []row{
		{name: "through its file", after: web + "Data=fresh; media-volume Copies=2", want: want},
		{name: "with backups", after: web + "Data=fresh; media-volume Backup=daily", want: want},
		{name: "added later", before: web + "; media-volume Copies=2", after: web + "Data=fresh; media-volume Copies=2", stored: "systemd-media:m1,m2", want: want},
		{name: "by its name", after: "web Volume=systemd-media:/m Data=fresh; db Volume=systemd-media:/m Copies=2", want: want},
		{name: "a plain volume", after: web + "Data=fresh; media-volume"},
		{name: "a cache beside a database", after: web + "Data=fresh Requires=db.service; media-volume; " + db + "Copies=2"},
	})
}

func TestStateDirectories(t *testing.T) {
	const both = db + "StateDirectory=db "
	const missing = "!Backup= of db.service covers only its named volumes: /var/lib/db of StateDirectory= is not backed up"
	check(t, []row{
		{name: "a unit stays with its directories", after: "db StateDirectory=db Volume=/srv/a:/a"},
		{
			name:   "it becomes a volume",
			before: "db StateDirectory=db",
			after:  "db StateDirectory=db Copies=1",
			want:   "state.db gets the data of /var/lib/db",
		},
		{name: "beside a volume with backups", after: both + "Backup=daily", want: missing},
		{name: "beside a plain volume", after: both},
		{name: "the directory is a volume already", after: both + "Backup=daily", stored: "state.db:m1"},
	})
}

func TestNestedStateDirectories(t *testing.T) {
	const shop = "shop StateDirectory=shop/eu Copies=2; "
	const inside = "!b.service writes in /var/lib/shop/eu/b, inside the volume state.shop..eu, which it does not share"
	const around = "!b.service writes in /var/lib/shop, around the volume state.shop..eu, which it does not share"
	const pinned = " MachineID=m1"
	check(t, []row{
		{name: "of a sharer", before: shop, after: shop + "b StateDirectory=shop/eu+shop/eu/b"},
		{name: "inside a volume", before: shop, after: shop + "b StateDirectory=shop/eu/b" + pinned, want: inside},
		{name: "a fresh one", before: shop, after: shop + "b StateDirectory=shop/eu/b Data=fresh", want: inside},
		{name: "a bind mount", before: shop, after: shop + "b Volume=/var/lib/shop/eu/b:/b" + pinned, want: inside},
		{name: "around a volume", before: shop, after: shop + "b StateDirectory=shop" + pinned, want: around},
		{name: "the volume comes later", before: "b StateDirectory=shop", after: shop + "b StateDirectory=shop", want: around},
		{name: "two volumes", before: shop, after: shop + "b StateDirectory=shop/eu/b Copies=2", want: inside},
		{name: "side by side", before: shop, after: shop + "b StateDirectory=shop/europe" + pinned},
	})
}
