Vagrant.configure('2') do |config|
  # The box is built locally with its own SSH key.
  config.ssh.insert_key = false
  config.ssh.private_key_path = File.join(__dir__, 'key')
  # Movable volumes need free ports, but Linux probes every port for a disk at boot.
  config.vm.provider 'virtualbox' do |p|
    p.customize ['storagectl', :id, '--name', 'SATA', '--portcount', '8']
  end
end
