package lifecycle

var (
	passwordArgs = []string{"--user", "node", "on", ">old", "~*", "&*", "+@all", "--masteruser", "node", "--masterauth", "old"}
	secretArgs   = []string{"--cluster-secret", "old"}
)

// everywhere runs a command on all nodes, as a step of the security guide does.
func (d *deployment) everywhere(args ...any) {
	for _, n := range d.nodes {
		n.Must(args...)
	}
}

// rotatePassword replaces the password with which the nodes log in to each other.
func rotatePassword(d *deployment) {
	d.everywhere("ACL", "SETUSER", "node", ">new")
	d.everywhere("CONFIG", "SET", "masterauth", "new")
	d.everywhere("ACL", "SETUSER", "node", "<old")
}

func rotateSecret(d *deployment) {
	d.everywhere("CONFIG", "SET", "cluster-secret-also", "new")
	d.everywhere("CONFIG", "SET", "cluster-secret", "new", "cluster-secret-also", "old")
	d.everywhere("CONFIG", "SET", "cluster-secret-also", "")
}
