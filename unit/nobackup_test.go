package unit

import "testing"

func TestBackupNoIsLikeNoKey(t *testing.T) {
	const name = "web.service"
	const text = "[Service]\nExecStart=/bin/web\nStateDirectory=web\n[X-Cluster]\n"
	plain, _ := Parse(name, []byte(text))
	declining, _ := Parse(name, []byte(text+"Backup=daily\nBackupKeep=daily=1\nBackup=no\n"))
	o, err := declining.Options(name)
	asksNothing := o.Backup() == (Backup{}) && o.Replication().Copies == 0
	if err != nil || !o.DeclinesBackup() || !asksNothing {
		t.Errorf("got %+v, %+v, %v", o.Backup(), o.Replication(), err)
	}
	if len(declining.Volumes(name))+len(declining.Secrets(name)) > 0 {
		t.Errorf("it has the volumes %q, and the secrets %v", declining.Volumes(name), declining.Secrets(name))
	}
	if !plain.SameOnMachine(declining) {
		t.Error("adding it restarts the unit")
	}
}
