# Simulates a power cut inside a container, so that a subsequent `docker kill` flushes no data and
# sends no packets. Usage: power-cut.pl NETWORK
#
# Prints `ready`, waits for a line on stdin, cuts the power, and prints what it stopped. Written in
# Perl because a shell cannot call ioctl, and no program can be started once the disks are down.
use strict;
use warnings;
use Fcntl qw(O_RDONLY O_DIRECTORY);
use List::Util qw(uniq);
use Socket qw(AF_INET SOCK_DGRAM);

use constant {
    LOOP_MAJOR                  => 7,
    LOOP_GET_STATUS64           => 0x4c05,
    FITHAW                      => 0xc0045878,
    EXT4_IOC_SHUTDOWN           => 0x8004587d,
    EXT4_GOING_FLAGS_NOLOGFLUSH => 2,
    SIOCGIFFLAGS                => 0x8913,
    SIOCSIFFLAGS                => 0x8914,
    IFF_UP                      => 1,
};

# Opens a disk's mount point. EXT4_IOC_SHUTDOWN stops whichever file system is behind the
# descriptor, even the host's, so verify that the descriptor is on a loop device backed by this
# machine's image.
sub open_disk {
    my ($link, $image) = @_;
    my $refusal = "refusing to stop $link: it is not on this machine's disk $image\n";
    sysopen(my $directory, $link, O_RDONLY | O_DIRECTORY) or die $refusal;
    my $number = (stat $directory)[0];
    die $refusal if ($number >> 8 & 0xfff) != LOOP_MAJOR;
    my ($path) = grep { -b $_ && (stat _)[6] == $number } glob '/dev/loop*';
    open(my $device, '<', $path // die $refusal) or die $refusal;
    ioctl($device, LOOP_GET_STATUS64, my $status = "\0" x 232) or die $refusal;
    die $refusal if join(' ', unpack 'QQ', $status) ne join(' ', (stat $image)[0, 1]);
    return $directory;
}

sub stop_disk {
    my ($link, $directory) = @_;
    # Thaw first, or the kernel would never release a disk frozen by `fsfreeze`. Errors are
    # harmless.
    ioctl($directory, FITHAW, 0);
    ioctl($directory, EXT4_IOC_SHUTDOWN, my $how = pack 'L', EXT4_GOING_FLAGS_NOLOGFLUSH) or die "cannot stop $link: $!\n";
    die "$link still accepts writes\n" if utime undef, undef, $directory;
}

sub take_down {
    my ($interface) = @_;
    socket(my $socket, AF_INET, SOCK_DGRAM, 0) or die "cannot open a socket: $!\n";
    my $request = pack 'a16 S x22', $interface, 0;
    ioctl($socket, $_, $request) or die "cannot take $interface down: $!\n" for SIOCSIFFLAGS, SIOCGIFFLAGS;
    die "$interface is still up\n" if unpack('x16 S', $request) & IFF_UP;
}

-e '/run/boot-id' or die "refusing to run outside a Quorate machine\n";
my %disks = map { readlink() => open_disk(readlink(), "$_.img") } grep { -l } glob '/disks/*';
# Skip a movable volume that is not mounted, or has been fenced.
for my $id (map {m{/scsi-(\w+)$}} glob '/dev/disk/by-id/scsi-*') {
    my $mounted = "/var/lib/kubelet/plugins/kubernetes.io/fc/$id";
    $disks{$mounted} = $_ for eval { open_disk($mounted, "/disks/.volumes/$id.img") };
}
my @directories = sort keys %disks;
# Leave the login interface up: it only carries Quorate's own ssh connections.
my @interfaces = uniq map { (split)[1] } `ip -oneline -4 address show to $ARGV[0]`;
# A custom fault may have removed the address.
@interfaces = map { s|.*/||r } glob '/sys/class/net/eth*' unless @interfaces;

$| = 1;
print "ready\n";
defined <STDIN> or exit;
kill STOP => -1;
take_down($_) for @interfaces;
stop_disk($_, $disks{$_}) for keys %disks;
print join('; ', "network down: @interfaces", @directories ? "disks stopped without a flush: @directories" : ()), "\n";
