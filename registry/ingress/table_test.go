package ingress

import (
	"encoding/json"
	"testing"
)

// savedTable is a table as proxies have it on their disks.
const savedTable = `{"epoch":7,"revision":42,` +
	`"acme":{"directory":"https://acme.test/","email":"ann@example.org","roots":"PEM"},` +
	`"trustedProxies":["192.0.2.0/24"],"hosts":[` +
	`{"name":"*.apps.test","certificate":{"name":"tls","revision":2},` +
	`"routes":[{"path":"/","stopped":true,"instances":[]}]},` +
	`{"name":"shop.test","routes":[` +
	`{"path":"/","instances":[{"unit":"web.service","machine":"a","address":"198.51.100.1:80","ready":true}]},` +
	`{"path":"/api","instances":[{"unit":"api@1.service","machine":"b","address":"[2001:db8::1]:81"}]}]}]}`

func TestTableIsReadWholeAndWrittenUnchanged(t *testing.T) {
	var table Table
	if err := json.Unmarshal([]byte(savedTable), &table); err != nil {
		t.Fatal(err)
	}
	if text, err := json.Marshal(table); string(text) != savedTable {
		t.Errorf("got %s, %v", text, err)
	}
}
