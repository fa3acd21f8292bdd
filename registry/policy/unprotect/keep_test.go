package unprotect

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func TestKeep(t *testing.T) {
	const db = "Volume=db:/d||"
	for _, tt := range []struct{ name, present, earlier, keeps, remains string }{
		{"nothing to keep", db + "Copies=2", db + "Copies=3", "", ""},
		{"a standby", db + "Copies=2|MaxLoss=30s", db, "Copies=2", ""},
		{"a further standby", db + "Copies=3", db + "Copies=2", "Copies=3", ""},
		{"backups", db + "Backup=daily|BackupSecret=far", db, "Backup=daily", ""},
		{"old backups", db + "Backup=daily", db + "Backup=daily|BackupKeep=daily=1",
			"the backups that BackupKeep=daily=1 would delete", ""},
		{"a raised limit", db + "DataMax=10G", db + "DataMax=900M", "DataMax=10G", ""},
		{"a lifted limit", db + "Copies=2", db + "Copies=2|DataMax=5G", "its data without DataMax=5G", ""},
		{"a higher limit returns", db + "DataMax=900M", db + "DataMax=10G", "", ""},
		{"a new limit goes", db + "DataMax=1G", db, "", ""},
		{"a guard", "||Route=a.example password=staff", "||Route=a.example", "password=staff of a.example", ""},
		{"a second name comes back", "||Route=a.example password=staff", "||Route=a.example b.example", "password=staff of a.example",
			"guard: opens a way around the access rule of a.example (the open route b.example leads to the same port and paths of web.service)"},
		{"a login", "||Route=a.example auth=/v auth-headers=U", "||Route=a.example",
			"auth=/v auth-headers=U of a.example", ""},
		{"a removed address stays out", "||Route=a.example allow=192.0.2.1,192.0.2.3", "||Route=a.example allow=192.0.2.1,192.0.2.2",
			"allow=192.0.2.1/32 of a.example", ""},
		{"no address is in both", "||Route=a.example allow=192.0.2.2", "||Route=a.example allow=192.0.2.1", "allow=none of a.example", ""},
		{"an added address goes", "||Route=a.example allow=192.0.2.0/24", "||Route=a.example allow=192.0.2.1", "", ""},
		{"replaced users stay out", "||Route=a.example password=new", "||Route=a.example password=old", "password=new of a.example", ""},
		{"a guarded path", "||Route=a.example port=81|Route=a.example/x port=81 allow=none", "||Route=a.example port=80",
			"allow=none of a.example/x", ""},
		{"a guard above a path", "||Route=a.example allow=none", "||Route=a.example/x", "allow=none of a.example/x", ""},
		{"a guarded host that goes", "||Route=a.example|Route=b.example allow=none", "||Route=a.example", "", ""},
		{"confirmed writes", db + "Copies=2|Route=a.example confirm=always", db + "Route=a.example",
			"Copies=2; confirm=always of a.example", ""},
		{"stricter ones", db + "Copies=2|Route=a.example confirm=always", db + "Copies=2|Route=a.example confirm=replicated",
			"confirm=always of a.example", ""},
		{"the earlier text forbids a standby", db + "Copies=2|Backup=daily", db + "MachineID=m1", "Backup=daily",
			"standby: ends a standby of db"},
	} {
		present := app("Exec=new|" + tt.present)
		kept := Keep(web, present, app("Exec=old|"+tt.earlier), "")
		text := kept.File
		if named := Keep(web, present, app("Exec=old|"+tt.earlier), kept.Subjects); len(named.Keeps) > 0 {
			t.Errorf("%s: with consent for %s, it keeps %q", tt.name, kept.Subjects, named.Keeps)
		}
		if got := strings.Join(kept.Keeps, "; "); got != tt.keeps || !bytes.Contains(text, []byte("Exec=old")) {
			t.Errorf("%s: keeps %q, want %q, in\n%s", tt.name, got, tt.keeps, text)
		}
		if got := judged(changeOf(t, present, text)); got != tt.remains {
			t.Errorf("%s: the rollback still %q, want %q, with\n%s", tt.name, got, tt.remains, text)
		}
		if again := Keep(web, text, app("Exec=old|"+tt.earlier), "").File; !bytes.Equal(again, text) {
			t.Errorf("%s: the same rollback again gives\n%s\nin place of\n%s", tt.name, again, text)
		}
	}
}

func TestKeepReturnsThePresentTextIfOnlyProtectionsDiffer(t *testing.T) {
	present := app("Volume=db:/d||Copies=2|Route=a.example password=staff port=80")
	if text := Keep(web, present, app("Volume=db:/d||Route=a.example port=80"), "").File; !bytes.Equal(text, present) {
		t.Errorf("got\n%s", text)
	}
}

func TestKeepLeavesSpecifiersAndBundledFiles(t *testing.T) {
	files := []bundle.File{{Path: "app.env", Mode: 0o644, Hash: unit.HashOf([]byte("old"))}}
	earlier := bundle.Append(app("||Route=%i.example"), files)
	text := Keep("web@a.service", app("||Route=%i.example password=staff"), earlier, "").File
	own, got := bundle.Cut(text)
	if !slices.Equal(got, files) || !bytes.HasSuffix(own, []byte("Route=\nRoute=%i.example password=staff\n")) {
		t.Errorf("got\n%s", text)
	}
}
