<?php
// Arrays, as serialize() writes them. See run.py.
$names = ['id', 'name', 'email', 'token', 'created_at', 'status', 'note'];
while ($line = fgets(STDIN)) {
    $rows = array_map(fn($row) => array_combine($names, explode(',', $row)), explode('|', trim($line)));
    echo bin2hex(serialize($rows)), "\n";
}
