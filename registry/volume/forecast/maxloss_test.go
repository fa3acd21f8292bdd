package forecast

import "testing"

func TestNoFileLosesWritesByDefault(t *testing.T) {
	const (
		db      = "db Volume=pg:/d Copies=2"
		web     = "; web Route=a.org+port=80"
		keys    = "; keys Volume=keys:/d Copies=2"
		shards  = "; kv@1 Volume=kv-%i:/d Copies=2; kv@2 Volume=kv-%i:/d Copies=2"
		refused = "REFUSED|add MaxLoss=1min to [X-Cluster] of db.service|"
	)
	machines := func(n int) func(*ConfirmChange) { return func(c *ConfirmChange) { c.Machines = c.Machines[:n] } }
	storedIn := func(datasets ...string) func(*ConfirmChange) { // and accepted without the default
		return func(c *ConfirmChange) {
			c.Stored = map[string]Stored{"pg": {Dataset: datasets[0]}, "keys": {Dataset: datasets[1]}}
			for i := range c.Before {
				c.Before[i].ConfirmsByDefault = false
			}
			c.Changed["web.service"] = true
		}
	}
	for _, tt := range []struct {
		name, before, after string
		want                string // as in TestJudgeConfirm
		edit                func(*ConfirmChange)
	}{
		{"a route", "", db + web, "with Route=a.org of web.service, writes pause", nil},
		{"a stateless site", "", web + " PublishPort=80:80; blog/posts Volume=posts:/d Copies=1", "! ", machines(1)},
		{"a sibling without copies", "", db + web + "; cache Volume=cache:/d", "cache has no standby", nil},
		{"two volumes", "", db + web + keys, "keys, pg are replicated together", nil},
		{"one machine", "", db + web, "REFUSED|Route=a.org would take no write|confirm=replicated", machines(1)},
		{"one machine by choice", "", db + web + "+confirm=replicated", "! ", machines(1)},
		{"two machines", "", db + web, "until it returns|confirm=replicated", machines(2)},
		{"replicas", "", db + web + shards, "REFUSED|MaxLoss=1min to their units and write confirm-except=kv-*\n", nil},
		{"a volume becomes exempt", db + web + keys, db + web + "+confirm-except=keys" + keys + " MaxLoss=30s",
			"WEAKENS|wait for keys", nil},

		{"no route", "", db, refused + "writes to pg, because no route waits", nil},
		{"the loss is chosen", "", db + " MaxLoss=30s", "! ", nil},
		{"no standby", "", "db Volume=pg:/d Copies=1", "! ", nil},
		{"the route opts out", "", db + web + "+confirm=no", refused + "no route waits", nil},
		{"only one path does", "", db + web + " Route=a.org/search+port=80+confirm=no", "!MaxLoss", nil},
		{"a redirect", "", db + "; web Route=a.org+redirect=b.org", refused + "no route waits", nil},
		{"another set's route", "", db + "; blog/web Route=a.org+port=80", refused + "no route waits", nil},
		{"that names the volume", "", db + "; blog/web Route=a.org+port=80+confirm-with=pg", "!MaxLoss", nil},
		{"an exempt volume", "", db + web + "+confirm-except=pg" + keys, refused + "!of keys.service", nil},
		{"a published port", "", db + web + " PublishPort=8080:80", refused + "port 8080:80 of web.service", nil},
		{"an address", "", db + " Address=192.0.2.1/24" + web, refused + "by Address= of db.service", nil},
		{"another set's port", "", db + web + "; blog/web PublishPort=8080:80", "!MaxLoss", nil},
		{"all at once", "", db + keys + shards, refused + "of keys.service|of kv@.service", nil},
		{"compose", "", db + " Service=db", "REFUSED|add MaxLoss: 1min to x-cluster of the service db", nil},
		{"a store", "", "kv Volume=kv:/d Copies=2 Quorum=kv", "! ", nil},
		{"a .volume file alone", "", "pg-volume Copies=2", "! ", nil},
		{"and with its user", "", "pg-volume Copies=2; db Volume=pg.volume:/d", "REFUSED|of pg-volume.service", nil},
		{"another set's change", db, db + "; blog/web Route=b.org+port=80", "! ", nil},
		{"the route is only submitted", "", db + web, "! ", func(c *ConfirmChange) {
			c.Submitted = c.After[1:]
			c.After = c.After[:1]
		}},

		{"a stored route begins to wait", db + web + keys, db + web + keys, "!MaxLoss", storedIn("pg", "pg")},
		{"that would regroup", db + web + keys + "; cache Volume=ca:/d", db + web + keys + "; cache Volume=ca:/d",
			"REFUSED|write confirm=always confirm-except=ca; to keep them apart", storedIn("pg", "keys")},
		{"the file chooses", db + web + keys, db + web + "+confirm=always" + keys, "may restart", storedIn("pg", "keys")},
	} {
		said := judged(t, tt.before, tt.after, func(c *ConfirmChange) {
			for _, all := range [][]Unit{c.Before, c.After} {
				for i := range all {
					all[i].ConfirmsByDefault = true
				}
			}
			c.Defined = c.Changed
			if tt.edit != nil {
				tt.edit(c)
			}
		})
		wantParts(t, tt.name, said, tt.want)
	}
}
