# Keeps a network namespace open, and gives its loopback interface the addresses in the arguments.
# Prints its process ID. For each line of input, creates a TCP socket and prints its descriptor.
use strict;
use Socket;

$| = 1;
$ENV{PATH} = "/usr/sbin:/sbin:$ENV{PATH}";
for my $change ([qw(link set lo up)], map { [qw(address replace), $_, qw(dev lo)] } @ARGV) {
    system('ip', @$change) == 0 or die "`ip @$change` failed\n";
}
print "$$\n";
while (<STDIN>) {
    close SOCKET;
    socket(SOCKET, AF_INET, SOCK_STREAM, 0) or die "cannot create a socket: $!\n";
    print fileno(SOCKET), "\n";
}
