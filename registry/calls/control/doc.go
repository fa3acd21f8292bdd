// Package control gives a control machine's services their access to the cluster, without HTTP.
//
// A service reads the cluster through an [Env], changes the cluster store through a [Writer], and asks
// other machines through a [Remote]. A [Caller] says with whose rights it acts. The API's handlers and
// the leader's tasks share these types, so both can call the same services.
//
// Package registry/server makes the values. Package registry/server/handler has the HTTP side of a call.
package control
