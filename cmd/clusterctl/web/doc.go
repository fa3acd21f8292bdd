// Package web is the cluster's web page.
//
// [Handler] serves one empty frame for every address. Its script asks for the same address again,
// with the session's token, and gets server-sent events: the view as HTML whenever it has changed,
// and a journal's lines. There are no cookies, which a browser would share between the ports of a host.
//
// The page is a client of the API with its user's rights, and decides nothing: plans and actions are
// clusterctl's own commands. An action waits as its command does, and shows that command's output and exit code.
// Listening is left to package webcmd.
package web
